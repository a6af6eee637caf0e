// Package config defines, loads and validates the node configuration. The troupe.yaml keys, flags
// and TROUPE_* environment variables are all derived from Settings. The order of precedence is
// flag, environment variable, file, default.
package config

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/protocol/memshare"
)

// Setting describes a node configuration option.
type Setting struct {
	Name     string // dotted name, used as the YAML key and flag name
	Group    string // heading in --help and in the documentation
	Default  string // in input syntax; if empty, Doc describes the default
	Doc      string // help text
	Kafka    bool   // a Kafka broker setting, passed to the broker unchanged
	validate func(value string) error

	ignoreCase bool // the value is converted to lower case, as for Kafka's booleans
}

// Env returns the setting's environment variable, such as TROUPE_NODE_ID for node.id.
func (s Setting) Env() string {
	return "TROUPE_" + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(s.Name))
}

// Flag returns the setting's flag name without the leading dashes.
func (s Setting) Flag() string { return s.Name }

// Settings lists the node settings in documentation order.
var Settings = []Setting{
	{
		Name:     "node.id",
		Group:    "Node",
		Default:  "1",
		Doc:      "ID of this node. Must be non-negative and unique in the cluster.",
		validate: validateNodeID,
	},
	{
		Name:     "data.dir",
		Group:    "Node",
		Default:  "./data",
		Doc:      "Directory for all persistent node data. Created if it does not exist.",
		validate: validateNonEmpty,
	},
	{
		Name:  "broker.rack",
		Group: "Node",
		Doc:   "Rack or availability zone of this node. Replicas are spread across racks.",
	},
	{Name: "peers", Group: "Cluster",
		Doc: "Initial cluster members, including this node, as a comma-separated list of " +
			"id@host:control[/bulk]. The bulk port defaults to the control port + 2. If peers and " +
			"join are empty, the node forms a single-node cluster."},
	{Name: "join", Group: "Cluster",
		Doc: "Comma-separated control addresses (host:port) of an existing cluster to join, tried " +
			"in order. One address is sufficient. A node listed in peers forms a new cluster only " +
			"after every address has reported an empty data directory. All nodes " +
			"can share one configuration. An existing member needs it only if it has lost its " +
			"cluster metadata."},
	{Name: "bootstrap.enabled", Group: "Cluster", Default: "true",
		Doc: "Whether this node may form a new cluster if it and all nodes in peers and join have empty data " +
			"directories, and no other cluster calls it as a member. If false, it fails instead. Disable it after " +
			"the cluster has formed, so that lost or unmounted disks cannot cause a second cluster.",
		validate: oneOf("true", "false"), ignoreCase: true},
	{Name: "peer.tls.stage", Group: "Cluster", Default: "required",
		Doc: "TLS enforcement between nodes when peer.tls.certificate is set: accepted (accept TLS " +
			"and plaintext, connect with plaintext), offered (accept both, connect with TLS) or " +
			"required (TLS only). To enable TLS on a running cluster, roll out each stage to all " +
			"nodes in that order.", validate: oneOf(PeerTLSStages...)},
	{Name: "peer.tls.certificate", Group: "Cluster",
		Doc: "PEM file with this node's certificate and private key for mutual TLS (mTLS) between " +
			"nodes, or two comma-separated files. Create it with `troupe tls node`. Reloaded on " +
			"change. If empty, peer connections are neither encrypted nor authenticated."},
	{Name: "peer.tls.ca", Group: "Cluster", Doc: "PEM file with the CA certificates used to verify other nodes."},
	{Name: "peer.allow.anonymous", Group: "Cluster", Default: "false",
		Doc: "Let other nodes join a single node that has authentication or ACLs, but does not require peer " +
			"TLS. Any process that reaches control.listen and bulk.listen can then read and modify all data. " +
			"If false, such a node rejects peer connections.",
		validate: oneOf("true", "false"), ignoreCase: true},
	{Name: "listeners", Group: "Network", Default: "PLAINTEXT://:9092",
		Doc: "Comma-separated Kafka client listeners, each NAME://host:port. The names PLAINTEXT, " +
			"SSL, SASL_PLAINTEXT and SASL_SSL select that security protocol. Map other names with " +
			"listener.security.protocol.map."},
	{Name: "security.insecure", Group: "Network", Default: "false",
		Doc: "Allow externally reachable listeners without authentication, including peer " +
			"listeners that do not require TLS. If false and such a listener exists, a node with " +
			"a new data.dir fails to start. So does a node whose data.dir was secured, unless it has an " +
			"authorizer. Other nodes log a warning. Also allow a node that had an authorizer to start without it.",
		validate: oneOf("true", "false"), ignoreCase: true},
	{Name: "advertised.listeners", Group: "Network",
		Doc: "Listener addresses advertised to clients. Defaults to listeners, with a wildcard " +
			"host replaced by the machine's host name, or by localhost if the node has no remote peers."},
	{Name: "control.listen", Group: "Network",
		Doc: "Listen address for Raft messages and RPCs from other nodes. Defaults to the first " +
			"listener's host and port + 1. A single node binds 127.0.0.1 instead of a wildcard host."},
	{Name: "control.advertised", Group: "Network",
		Doc: "Control address advertised to other nodes. Defaults to this node's entry in peers, " +
			"or else to control.listen with a wildcard host replaced as for advertised.listeners."},
	{Name: "bulk.listen", Group: "Network",
		Doc: "Listen address for snapshots and log transfer from other nodes. Defaults to the " +
			"first listener's host and port + 3. A single node binds 127.0.0.1 instead of a wildcard host."},
	{Name: "bulk.advertised", Group: "Network",
		Doc: "Snapshot and log transfer address advertised to other nodes. Defaults to this node's " +
			"entry in peers, or else to bulk.listen with a wildcard host replaced as for " +
			"advertised.listeners."},
	{Name: "http.listen", Group: "Network",
		Doc: "HTTP listen address for /metrics, /healthz, /readyz, the admin API and the " +
			"console. Defaults to the first listener's host and port + 2. With an authorizer, " +
			"/metrics and the admin API require Describe on the cluster. Expensive endpoints are " +
			"restricted to local clients, and changes to local or authenticated clients. Use " +
			"https://host:port to enable TLS with ssl.keystore.location or " +
			"listener.name.https.ssl.keystore.location."},
	{Name: "http.allow.anonymous", Group: "Network", Default: "false",
		Doc: "Accept anonymous requests from all machines in the admin API and the schema registry if " +
			"any Kafka listener accepts anonymous clients. They have the permissions of User:ANONYMOUS. If " +
			"false, remote ones are accepted only if no listener requires authentication and one is externally " +
			"reachable. Local ones are rejected if a listener requires it and the node binds or advertises an " +
			"external address.",
		validate: oneOf("true", "false"), ignoreCase: true},
	{Name: "console.enabled", Group: "Network", Default: "auto",
		Doc: "Access to the web console at http.listen. auto allows local browsers and users " +
			"who log in over TLS. true also allows anonymous remote access if remote Kafka " +
			"clients can connect without authentication and admin.token is empty; if another listener " +
			"requires authentication, also set http.allow.anonymous. false disables the console.",
		validate: oneOf("auto", "true", "false"), ignoreCase: true},
	{Name: "console.prometheus.url", Group: "Network",
		Doc: "URL of the Prometheus server that the console queries for dashboards and alerts, such as " +
			"http://localhost:9090. For basic authentication, put name:password@ before the host. If empty, " +
			"the console shows only its built-in charts.",
		validate: httpURLValidator("http://localhost:9090")},
	{Name: "schema.registry.listen", Group: "Network",
		Doc: "Listen address of the built-in schema registry, such as :8081. Use https://host:port to enable " +
			"TLS with the same certificate as http.listen. If empty, this node does not serve the registry. " +
			"While any node serves it, clients cannot write to the _schemas topic."},
	{Name: "schema.registry.advertised.url", Group: "Network",
		Doc: "URL at which the CLI finds this node's built-in schema registry. Defaults to the port of " +
			"schema.registry.listen on the first listener's advertised host.",
		validate: httpURLValidator("http://broker1:8081")},
	{Name: "schema.registry.url", Group: "Network",
		Doc: "External schema registry URL, such as http://localhost:8081. Used only by the console, to " +
			"display, search and produce records. If empty, the console uses the built-in registry.",
		validate: httpURLValidator("http://localhost:8081")},
	{
		Name:     "schema.registry.basic.auth.user.info",
		Group:    "Network",
		Doc:      "HTTP basic authentication credentials for the schema registry, as name:password.",
		validate: validateUserInfo,
	},
	{Name: "admin.token", Group: "Network",
		Doc: "Bearer token that grants full access to the HTTP admin API. Pass it to the CLI with " +
			"--token or TROUPE_ADMIN_TOKEN. If set, all HTTP endpoints except the health checks " +
			"require authentication, including the console. On the node's machine, the CLI uses a separate " +
			"token from data.dir if that file is readable."},
	{Name: "audit.log", Group: "Network",
		Doc: "Path of the audit log, which records each denied client request as a JSON line in " +
			"OCSF API Activity format. If empty, audit logging is disabled."},
	{Name: "audit.allowed.operations", Group: "Network",
		Doc: "Comma-separated ACL operations that the audit log also records when they are " +
			"allowed, such as Create,Delete,Alter,AlterConfigs, or all."},
	{Name: "disk.free.min.bytes", Group: "Disk", Default: strconv.FormatInt(startup.DefaultMinFreeBytes, 10),
		Doc: "Minimum free space on the data.dir file system, in bytes. Below this threshold, the " +
			"node rejects writes and transfers leadership to other nodes. Below half of it, the " +
			"node also stops replicating.", validate: validateNonNegativeInt},
	{Name: "disk.free.min.percent", Group: "Disk", Default: strconv.Itoa(startup.DefaultMinFreePercent),
		Doc: "Minimum free space as a percentage of the data.dir file system. The larger of this " +
			"threshold and disk.free.min.bytes applies.", validate: validatePercent},
	{Name: "disk.ballast.bytes", Group: "Disk", Default: strconv.Itoa(startup.DefaultBallastBytes),
		Doc: "Initial size in bytes of a ballast file that reserves disk space. The node enlarges it under " +
			"load to cover crash recovery, and shrinks it if the disk is completely full. 0 disables it.",
		validate: validateNonNegativeInt},
	{
		Name:     "disk.slow.sync.threshold",
		Group:    "Disk",
		Default:  formatDuration(startup.DefaultSlowSyncThreshold),
		Doc:      "Disk sync duration above which the node logs a slow sync warning.",
		validate: validatePositiveDuration,
	},
	{Name: "disk.extents.enabled", Group: "Disk", Default: "true",
		Doc: "Whether bulk appends, of at least 64 KiB to one partition, are stored in extent files. If " +
			"false, all records are stored in Badger, and existing extents are moved there in the background.",
		validate: oneOf("true", "false"), ignoreCase: true},
	{Name: "disk.auto.replace.enabled", Group: "Disk", Default: "false",
		Doc: "Whether a member that starts with an empty data directory at its registered control address " +
			"rejoins without `troupe cluster replace`. It waits until all its partitions have a caught-up " +
			"majority on other nodes. Its previous directory can then never rejoin.",
		validate: oneOf("true", "false"), ignoreCase: true},
	{Name: "disk.erasure.deadline", Group: "Disk", Default: formatDuration(startup.DefaultErasureDeadline),
		Doc: "Time within which deleted records are removed from the files in data.dir; at least 10s. " +
			"The node runs two erasure passes per deadline, and each briefly delays writes.",
		validate: validateErasureDeadline},
	{Name: "disk.scrub.interval", Group: "Disk", Default: formatDuration(startup.DefaultScrubInterval),
		Doc: "Interval between scrub passes, which read all stored data to detect corruption while " +
			"other replicas can still repair it. 0s disables scrubbing.", validate: validateNonNegativeDuration},
	{Name: "disk.scrub.bytes.per.second", Group: "Disk",
		Doc: "Maximum disk read rate of the background corruption scan (scrub), in bytes per " +
			"second. 0 means unlimited. Defaults to 4 MiB/s, or more if a pass would take over five days.",
		validate: validateOptionalNonNegativeInt},
	{Name: "rebuild.bytes.per.second", Group: "Disk", Default: "67108864",
		Doc: "Maximum rate at which this node sends log data to replicas that are being rebuilt on " +
			"other nodes, in bytes per second.", validate: validatePositiveInt},
	{Name: "memory", Group: "Process",
		Doc: "Memory budget for requests, caches and the Go garbage collector, such as 2GiB or " +
			"512MiB. GOMEMLIMIT overrides the garbage collector limit. Memory-mapped files are " +
			"not counted. Defaults to one third of the machine or container memory.", validate: validateMemory},
	{
		Name:     "log.level",
		Group:    "Process",
		Default:  "info",
		Doc:      "Minimum log level: debug, info, warn or error.",
		validate: oneOf("debug", "info", "warn", "error"),
	},
	{
		Name:     "log.format",
		Group:    "Process",
		Default:  "auto",
		Doc:      "Log format: text, json or auto (text on a terminal, otherwise json).",
		validate: oneOf("auto", "text", "json"),
	},
	{
		Name:     "shutdown.timeout",
		Group:    "Process",
		Default:  formatDuration(startup.DefaultStopTimeout),
		Doc:      "Maximum duration of a graceful shutdown, from SIGTERM to process exit.",
		validate: validatePositiveDuration,
	},
	{Name: "metrics.allow.anonymous", Group: "Telemetry", Default: "false",
		Doc: "Allow anonymous access to /metrics even if HTTP requests require authentication " +
			"or Describe on the cluster. Metrics expose topic, group and user names.",
		validate: oneOf("true", "false"), ignoreCase: true},
	{Name: "metrics.partitions", Group: "Telemetry", Default: "auto",
		Doc: "Granularity of partition metrics: partitions, topics, off (one series per node) or " +
			"auto (partitions for up to 1,000 replicas on the node, otherwise topics). With auto, the metrics " +
			"that no dashboard or alert uses have one series per node.",
		validate: oneOf("auto", "partitions", "topics", "off")},
	{Name: "otlp.endpoint", Group: "Telemetry",
		Doc: "URL of the OpenTelemetry collector that receives metrics, traces and logs, such as " +
			"http://localhost:4317. If empty, OTEL_EXPORTER_OTLP_ENDPOINT and the other standard " +
			"variables apply. Without them, export is disabled.",
		validate: httpURLValidator("http://localhost:4317 or https://collector:4317")},
	{
		Name:    "otlp.protocol",
		Group:   "Telemetry",
		Default: "grpc",
		Doc: "OTLP export protocol: grpc or http (protobuf). If set, overrides OTEL_EXPORTER_OTLP_PROTOCOL. " +
			"For an endpoint from an OTEL_* variable, the default is http.",
		validate: oneOf("grpc", "http"),
	},
	{
		Name:     "otlp.metrics.interval",
		Group:    "Telemetry",
		Default:  "15s",
		Doc:      "Interval between OTLP metric exports. If set, overrides OTEL_METRIC_EXPORT_INTERVAL.",
		validate: validatePositiveDuration,
	},
	{Name: "trace.batches.per.second", Group: "Telemetry", Default: "5",
		Doc: "Maximum average number of record batches per second for which this node starts a trace. " +
			"Clients that rarely request a trace have priority.",
		validate: validatePositiveInt},
	{Name: "trace.buffer.enabled", Group: "Telemetry", Default: "false",
		Doc: "Retain recent and slow traces in memory for the console. Enable it on every node. " +
			"troupe dev enables it by default.",
		validate: oneOf("true", "false"), ignoreCase: true},
	{Name: "trace.ratio", Group: "Telemetry", Default: "0",
		Doc: "Fraction of record batches without a trace context to sample for tracing, from 0 to " +
			"1. A traceparent header in any record of a batch takes precedence. " +
			"If 0, OTEL_TRACES_SAMPLER applies. Requires OTLP export or trace.buffer.enabled.",
		validate: validateRatio},
	{
		Name:  "auto.create.topics.enable",
		Group: "Kafka",
		Kafka: true,
		Doc:   "Automatically create a topic when a client requests a topic that does not exist.",
	},
	{Name: "num.partitions", Group: "Kafka", Kafka: true, Doc: "Default number of partitions for new topics."},
	{
		Name:  "default.replication.factor",
		Group: "Kafka",
		Kafka: true,
		Doc:   "Default replication factor for new topics.",
	},
	{
		Name:  "offsets.topic.num.partitions",
		Group: "Kafka",
		Kafka: true,
		Doc:   "Number of partitions in the __consumer_offsets topic.",
	},
	{
		Name:  "group.initial.rebalance.delay.ms",
		Group: "Kafka",
		Kafka: true,
		Doc:   "Time in milliseconds that a new consumer group waits for more members before its first rebalance.",
	},
	{
		Name:  "message.max.bytes",
		Group: "Kafka",
		Kafka: true,
		Doc: "Maximum record batch size in bytes. Must not exceed 62914536. A batch above 32 MiB also " +
			"needs a memory setting of " + fmt.Sprint(memshare.Batch.Divisor) + " times its size.",
	},
	{Name: "socket.request.max.bytes", Group: "Kafka", Kafka: true, Doc: "Maximum request size in bytes."},
	{Name: "authorizer.class.name", Group: "Kafka", Kafka: true,
		Doc: "Set to org.apache.kafka.metadata.authorizer.StandardAuthorizer to enforce ACLs. If " +
			"empty on every node, all operations are allowed."},
	{Name: "super.users", Group: "Kafka", Kafka: true,
		Doc: "Semicolon-separated principals that bypass ACL checks, such as " +
			"User:admin;User:CN=ops,O=acme. Applies only with an authorizer."},
	{
		Name:  "allow.everyone.if.no.acl.found",
		Group: "Kafka",
		Kafka: true,
		Doc:   "Allow all operations on a resource that has no matching ACL. Applies only with an authorizer.",
	},
}

// formatDuration omits the minutes and seconds of a whole number of hours.
func formatDuration(d time.Duration) string { return strings.Replace(d.String(), "h0m0s", "h", 1) }

// Find looks up a setting by name.
func Find(name string) (Setting, bool) {
	for _, s := range Settings {
		if s.Name == name {
			return s, true
		}
	}
	return Setting{}, false
}

// PeerTLSStages lists the values of peer.tls.stage, strictest first. It must not be modified.
var PeerTLSStages = []string{"required", "offered", "accepted"}
