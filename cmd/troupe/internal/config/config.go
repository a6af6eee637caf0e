package config

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Listener is an endpoint for Kafka clients.
type Listener struct {
	Name           string
	Listen         string // host:port
	AdvertisedHost string
	AdvertisedPort int32
}

// Peer contains the control and bulk addresses (host:port) of an initial cluster member.
type Peer struct{ Control, Bulk string }

// PeerTLS configures mutual TLS between nodes. The zero value disables it.
type PeerTLS struct{ Certificate, CAFile, Stage, KeyPassword string }

// AllListeners describes the client and peer listeners for the startup checks.
func (c *Config) AllListeners() startup.Listeners {
	all := startup.Listeners{
		Control: c.ControlListen, Bulk: c.BulkListen, AllowInsecure: c.Insecure, WarnOnly: c.WarnInsecure,
		PeerTLSRequired: c.PeerTLS.Certificate != "" && c.PeerTLS.Stage == "required",
		HasPeers:        len(c.Peers) > 1 || len(c.Join) > 0,

		SecuredController: c.SecuredController, AllowAnonymousPeers: c.AllowAnonymousPeers,
	}
	for _, l := range c.Listeners {
		all.Clients = append(all.Clients,
			startup.Listener{Name: l.Name, Listen: l.Listen, AdvertisedHost: l.AdvertisedHost})
	}
	return all
}

// Telemetry configures metrics and tracing. OTLP settings are zero unless set explicitly, so that
// OTEL_* variables take precedence over the defaults.
type Telemetry struct {
	Partitions             string // a telemetry.Scope
	AllowAnonymous         bool   // serve /metrics without authorization
	Endpoint, OTLPProtocol string
	MetricsInterval        time.Duration
	TraceRatio             float64
	TraceLimit             int // traced batches per second
	BufferTraces           bool
}

// RegistryServer configures the built-in schema registry. An empty Listen disables it.
type RegistryServer struct {
	Listen, AdvertisedURL string
	HTTPS                 bool
}

// Registry configures an external schema registry. An empty URL disables it.
type Registry struct{ URL, UserInfo string }

// Config is a valid configuration with every default filled in.
type Config struct {
	NodeID                           int32
	DataDir, Rack                    string
	Listeners                        []Listener
	ControlListen, ControlAdvertised string
	BulkListen, BulkAdvertised       string
	HTTPListen                       string
	HTTPS                            bool // serve HTTPListen over TLS
	AllowAnonymousHTTP               bool // http.allow.anonymous
	AllowAnonymousPeers              bool // peer.allow.anonymous
	// allow externally reachable listeners without authentication
	Insecure               bool
	AdminToken             string   // empty if no token is configured
	Console                string   // auto, true or false
	Prometheus             *url.URL // queried by the console; may be nil
	Registry               Registry // schema registry used by the console
	RegistryServer         RegistryServer
	AuditLog, AuditAllowed string // file path; operations to log even when allowed
	// initial members; empty for a single node or a node that only joins
	Peers                           map[int32]Peer
	PeerTLS                         PeerTLS
	Join                            []string // control addresses of existing cluster members
	DiskFreeBytes, DiskBallastBytes int64
	DiskFreePercent                 float64
	DiskSlowSync                    time.Duration
	ExtentsEnabled                  bool
	BootstrapEnabled                bool
	AutoReplaceDisk                 bool
	ErasureDeadline                 time.Duration
	ScrubInterval                   time.Duration
	ScrubBytes, RebuildBytes        int64 // rate limits in bytes per second
	HasScrubBytes                   bool  // otherwise, the rate depends on the size of the store
	LogLevel, LogFormat             string
	ShutdownTimeout                 time.Duration
	Memory                          int64 // in bytes; 0 if unknown
	Telemetry                       Telemetry
	Kafka                           map[string]string // explicitly configured Kafka broker settings

	KafkaImage   bool // the node replaces a Kafka container and prints Kafka's readiness lines
	WarnInsecure bool // listeners without authentication cause only a warning, even on a new node
	// SecuredController is set if a Kafka configuration's controller listener uses TLS or SASL.
	SecuredController bool

	// Warnings describes settings that were ignored, translated or deprecated.
	Warnings []string
	// Harmless names the variables and settings of a Kafka container that Troupe does not need.
	Harmless []string

	effective map[string]string
	templates map[string]string // printed instead of the values that providers resolved
}

// String returns the effective configuration in troupe.yaml format, omitting secret values.
func (c *Config) String() string {
	var b strings.Builder
	for _, name := range sortedKeys(c.effective) {
		if isSecret(name) && c.effective[name] != "" {
			fmt.Fprintf(&b, "# %s is set\n", name)
			continue
		}
		fmt.Fprintf(&b, "%s: %q\n", name, configdef.RedactURL(name, cmp.Or(c.templates[name], c.effective[name])))
	}
	return b.String()
}

// NonDefaultSettings returns the settings that differ from Troupe's defaults and all configured Kafka
// settings, as name=value pairs. Secret values are omitted as in String.
func (c *Config) NonDefaultSettings() string {
	var pairs []string
	for _, name := range sortedKeys(c.effective) {
		value := c.effective[name]
		s, native := Find(name)
		isDefault := native && !s.Kafka && value == s.Default
		switch {
		case isDefault:
			// Only the differences are listed.
		case isSecret(name):
			pairs = append(pairs, name+"=[redacted]")
		default:
			pairs = append(pairs, name+"="+configdef.RedactURL(name, cmp.Or(c.templates[name], value)))
		}
	}
	return strings.Join(pairs, " ")
}

// resolve builds a Config from the merged values and records validation errors in r.errs.
func (r *resolver) resolve() *Config {
	c := &Config{Kafka: map[string]string{}, effective: r.values, templates: r.templates}
	r.resolveBrokerID()
	r.validateAll(c)
	r.checkLogDirs()
	if len(r.unresolved) > 0 {
		return c // The remaining checks combine settings and need all values.
	}

	v := r.values

	// validateAll has reported the malformed values, so the parse errors are ignored below.
	id, _ := strconv.ParseInt(v["node.id"], 10, 32)
	c.NodeID = int32(id)
	c.DataDir = v["data.dir"]
	c.Rack = v["broker.rack"]
	r.checkCordonedDirs()

	c.AdminToken = v["admin.token"]
	c.Insecure = v["security.insecure"] == "true"
	c.AllowAnonymousHTTP = v["http.allow.anonymous"] == "true"
	c.AllowAnonymousPeers = v["peer.allow.anonymous"] == "true"
	c.Console = v["console.enabled"]

	if address := v["console.prometheus.url"]; address != "" {
		c.Prometheus, _ = url.Parse(address)
	}
	c.Registry = Registry{URL: v["schema.registry.url"], UserInfo: v["schema.registry.basic.auth.user.info"]}
	c.AuditLog = v["audit.log"]
	c.AuditAllowed = v["audit.allowed.operations"]
	c.PeerTLS = PeerTLS{
		Certificate: v["peer.tls.certificate"],
		CAFile:      v["peer.tls.ca"],
		Stage:       v["peer.tls.stage"],
		KeyPassword: v["ssl.key.password"],
	}
	c.LogLevel = v["log.level"]
	c.LogFormat = v["log.format"]

	c.DiskFreeBytes, _ = strconv.ParseInt(v["disk.free.min.bytes"], 10, 64)
	c.DiskFreePercent, _ = strconv.ParseFloat(v["disk.free.min.percent"], 64)
	c.DiskBallastBytes, _ = strconv.ParseInt(v["disk.ballast.bytes"], 10, 64)
	c.DiskSlowSync, _ = time.ParseDuration(v["disk.slow.sync.threshold"])
	c.ExtentsEnabled = v["disk.extents.enabled"] == "true"
	c.BootstrapEnabled = v["bootstrap.enabled"] == "true"
	c.AutoReplaceDisk = v["disk.auto.replace.enabled"] == "true"
	c.ErasureDeadline, _ = time.ParseDuration(v["disk.erasure.deadline"])
	c.ScrubInterval, _ = time.ParseDuration(v["disk.scrub.interval"])
	c.ScrubBytes, _ = strconv.ParseInt(v["disk.scrub.bytes.per.second"], 10, 64)
	c.HasScrubBytes = v["disk.scrub.bytes.per.second"] != ""
	c.RebuildBytes, _ = strconv.ParseInt(v["rebuild.bytes.per.second"], 10, 64)

	c.ShutdownTimeout, _ = time.ParseDuration(v["shutdown.timeout"])
	c.Memory, _ = parseMemory(v["memory"])
	if v["memory"] == "" {
		c.Memory, _ = MemoryPerNode("", 1)
	}

	c.Telemetry = Telemetry{
		AllowAnonymous: v["metrics.allow.anonymous"] == "true",
		BufferTraces:   v["trace.buffer.enabled"] == "true",
		Partitions:     v["metrics.partitions"],
		Endpoint:       strings.TrimSuffix(v["otlp.endpoint"], "/"),
	}
	c.Telemetry.TraceRatio, _ = strconv.ParseFloat(v["trace.ratio"], 64)
	c.Telemetry.TraceLimit, _ = strconv.Atoi(v["trace.batches.per.second"])
	c.Telemetry.OTLPProtocol = r.explicitValue("otlp.protocol")
	c.Telemetry.MetricsInterval, _ = time.ParseDuration(r.explicitValue("otlp.metrics.interval"))

	// The members come before the listeners, because the default hosts depend on whether the node
	// has remote peers.
	r.resolvePeers(c)
	r.resolveJoin(c)
	r.checkPeersConfigured(c)

	c.SecuredController = slices.ContainsFunc(splitList(r.properties["controller.listener.names"]), r.isSecured)
	r.resolveListeners(c)
	if len(c.Listeners) > 0 {
		r.resolveEndpoints(c)
	}
	return c
}

// resolveBrokerID treats the legacy broker.id setting as Kafka does: it is the default for node.id,
// and the two must be equal if both are set.
func (r *resolver) resolveBrokerID() {
	old, given := r.sources["broker.id"]
	if !given {
		return
	}

	if _, both := r.sources["node.id"]; !both {
		r.values["node.id"] = r.values["broker.id"]
		r.sources["node.id"] = old
		r.templates["node.id"] = r.templates["broker.id"]
		if r.unresolved["broker.id"] {
			r.unresolved["node.id"] = true
		}
	}

	if len(r.unresolved) == 0 && r.values["node.id"] != r.values["broker.id"] {
		r.addErrorf("%s: broker.id = %q conflicts with node.id (%s) = %q; remove broker.id",
			old, r.printableValue("broker.id"), r.sourceOf("node.id"), r.printableValue("node.id"))
	}
}

func (r *resolver) validateAll(c *Config) {
	for _, name := range sortedKeys(r.values) {
		if r.unresolved[name] || configprovider.IsSetting(name) {
			continue
		}

		s, known := Find(name)
		check := s.validate
		if !known || s.Kafka {
			c.Kafka[name] = r.values[name]
			check = func(v string) error {
				if r.catalog.Validate == nil {
					return nil
				}
				return r.catalog.Validate(name, v)
			}
		}
		if check == nil {
			continue
		}

		if err := check(r.values[name]); err != nil && isSecret(name) {
			r.addErrorf("%s: %s has an invalid value", r.sourceOf(name), name)
		} else if err != nil && r.templates[name] != "" {
			// The validation error may quote the resolved value.
			r.addErrorf("%s: %s = %q resolves to an invalid value; check its type and range",
				r.sourceOf(name), name, r.printableValue(name))
		} else if err != nil {
			r.addErrorf("%s: %s = %q: %w", r.sourceOf(name), name, configdef.RedactURL(name, r.values[name]), err)
		}
	}
}

// printableValue returns a non-secret value as the operator wrote it, without URL credentials.
func (r *resolver) printableValue(name string) string {
	return configdef.RedactURL(name, cmp.Or(r.templates[name], r.values[name]))
}

func (r *resolver) sourceOf(name string) string {
	if w := r.sources[name]; w != "" {
		return w
	}
	return "default"
}

func (r *resolver) resolvePeers(c *Config) {
	c.Peers = map[int32]Peer{}
	for _, item := range splitList(r.values["peers"]) {
		id, p, err := parsePeer(item)
		if err != nil {
			r.addErrorf("%s: peers: %w", r.sourceOf("peers"), err)
			continue
		}
		if _, duplicate := c.Peers[id]; duplicate {
			r.addErrorf("%s: peers: duplicate node ID %d", r.sourceOf("peers"), id)
		}
		c.Peers[id] = p
	}

	if _, in := c.Peers[c.NodeID]; len(c.Peers) > 0 && !in && r.values["join"] == "" {
		r.addErrorf("%s: peers: node.id %d is not in the list; list all initial members including this "+
			"node, or set join to add it to an existing cluster", r.sourceOf("peers"), c.NodeID)
	}
}

func (r *resolver) resolveJoin(c *Config) {
	if r.values["join"] == "" {
		return
	}

	for addr := range strings.SplitSeq(r.values["join"], ",") {
		addr = strings.TrimSpace(addr)
		host, _, err := splitAddress(addr)
		switch {
		case err != nil:
			r.addErrorf("%s: join: %w", r.sourceOf("join"), err)
		case isWildcard(host):
			r.addErrorf("%s: join: %q must specify a reachable host, not a wildcard", r.sourceOf("join"), addr)
		}
		c.Join = append(c.Join, addr)
	}
	r.chooseBootstrapOrJoin(c)
}

// chooseBootstrapOrJoin lets all nodes share a configuration that sets both peers and join. Nodes
// listed in peers bootstrap the cluster unless a node in join already belongs to one. The remaining
// nodes only join.
func (r *resolver) chooseBootstrapOrJoin(c *Config) {
	if _, isInitialMember := c.Peers[c.NodeID]; !isInitialMember {
		c.Peers = map[int32]Peer{}
	}
}

// isSingleNode reports whether neither peers nor join is configured.
func (c *Config) isSingleNode() bool { return len(c.Peers) == 0 && len(c.Join) == 0 }

// parsePeer parses id@host:control[/bulk].
func parsePeer(item string) (int32, Peer, error) {
	id, address, ok := strings.Cut(item, "@")
	n, err := strconv.ParseInt(id, 10, 32)
	if !ok || err != nil || n < 0 {
		return 0, Peer{}, fmt.Errorf("%q is not id@host:port[/bulkport]", item)
	}

	address, bulk, given := strings.Cut(address, "/")
	host, port, err := splitAddress(address)
	if err != nil {
		return 0, Peer{}, fmt.Errorf("%q: %w", item, err)
	}
	if isWildcard(host) {
		return 0, Peer{}, fmt.Errorf("%q must specify a reachable host, not a wildcard", item)
	}

	if !given {
		bulk = strconv.Itoa(port + 2)
	}
	if _, _, err := splitAddress(bracketIPv6(host) + ":" + bulk); err != nil {
		return 0, Peer{}, fmt.Errorf("%q: bulk %w", item, err)
	}

	b, _ := strconv.Atoi(bulk)
	return int32(n), Peer{Control: joinHostPort(host, port), Bulk: joinHostPort(host, b)}, nil
}

// bracketIPv6 encloses h in brackets if it is an IPv6 address.
func bracketIPv6(h string) string {
	if strings.Contains(h, ":") {
		return "[" + h + "]"
	}
	return h
}

func splitList(v string) (items []string) {
	for _, item := range strings.Split(v, ",") {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

// advertisedHost returns host unless it is a wildcard. For a wildcard it returns the machine's host
// name if any peer is remote, and "localhost" otherwise.
func (c *Config) advertisedHost(host string) string {
	if !isWildcard(host) {
		return host
	}

	peerAddrs := slices.Clone(c.Join)
	for _, p := range c.Peers {
		peerAddrs = append(peerAddrs, p.Control)
	}

	for _, address := range peerAddrs {
		if !startup.IsLoopback(address) {
			if name, err := os.Hostname(); err == nil {
				return name
			}
		}
	}
	return "localhost"
}
