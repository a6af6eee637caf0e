package broker

import (
	"cmp"
	"errors"
	"log/slog"
	"net/url"
	"runtime"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/telemetry"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// Config configures a broker. DataDir, Listeners, Control and Bulk are required.
type Config struct {
	NodeID  int32  // unique within the cluster
	DataDir string // created if missing
	Rack    string
	// Listeners are the endpoints for Kafka clients.
	Listeners []Listener
	// Control and Bulk are the endpoints for other nodes: for Raft control messages and for log data.
	Control, Bulk Endpoint
	// Insecure allows externally reachable listeners without authentication, like
	// security.insecure. Otherwise, Start rejects them if DataDir is new or would lose its
	// protection, and logs a warning in other cases. Control and Bulk are never authenticated: any
	// host that connects to them can read and modify all data. Insecure also allows a start without
	// the authorizer that DataDir had.
	Insecure bool
	// AllowAnonymousPeers lets other nodes join a single node with authentication or ACLs, like
	// peer.allow.anonymous. Otherwise, such a node rejects connections to Control and Bulk.
	AllowAnonymousPeers bool
	// Peers are the initial members of the cluster by node ID, including this node. If Peers and
	// Join are empty, the broker forms a single-node cluster. If Control has a fixed port, a broker
	// listens for 2.5 seconds before it forms a cluster, and fails if another cluster calls it as a
	// member. A cluster that never had a second node also fails on a later call.
	Peers map[int32]Peer
	// DisableBootstrap makes the node fail instead of forming a new cluster.
	DisableBootstrap bool
	// AutoReplaceDisk lets a member rejoin with an empty data directory at its registered address,
	// once all its partitions have a caught-up majority on other nodes.
	AutoReplaceDisk bool
	// Join lists control addresses (host:port) of an existing cluster to join, tried in order. A
	// broker in Peers bootstraps a cluster only after all of them have reported an empty data directory.
	Join []string
	// Settings contains Kafka's broker settings by name. Start rejects invalid and unknown settings.
	Settings map[string]string
	// MemoryLimit is the memory in bytes from which the broker derives its budgets for requests and
	// caches. It must be at least 256 MiB. The default is one third of the machine or container memory.
	// The broker does not change the garbage collector's limit, so set GOMEMLIMIT for the application.
	MemoryLimit int64
	Disk        Disk
	// RebuildBytesPerSecond limits the rate at which the broker sends logs to replicas that are being
	// rebuilt. The default is 64 MiB/s.
	RebuildBytesPerSecond int64
	// Logger receives the broker's log records on a separate goroutine; nil disables logging. Only its
	// handler's Enabled method must not block. If the handler is too slow, the oldest records are dropped
	// and counted. The broker waits up to a second for queued records before OnFatal and when it stops.
	Logger   *slog.Logger
	LogLevel *slog.LevelVar // Logger's level, which administrators can change; nil if fixed
	// HTTP is the host:port on which to serve metrics, health checks, the admin API and the
	// console. Port 0 selects a free port. An empty value disables HTTP.
	HTTP string
	// HTTPS enables TLS on the HTTP listener. The certificate comes from the setting
	// listener.name.https.ssl.keystore.location or, if that is unset, ssl.keystore.location.
	HTTPS bool
	// AdminToken is the bearer token that grants full access to the HTTP API. If it is set, all
	// endpoints except the health checks require authentication, even from the local machine.
	AdminToken string
	// AllowAnonymousHTTP accepts anonymous HTTP requests from all machines if any of the Listeners
	// accepts anonymous clients, like http.allow.anonymous. By default, remote requests need all of
	// them to do so, and one to be externally reachable. If one requires authentication and the node
	// binds or advertises an external address, local requests must authenticate too.
	AllowAnonymousHTTP bool
	// Prometheus is the base URL of the server that the console queries for its dashboards. User
	// information is sent as basic authentication. If nil, the console has only its built-in charts.
	Prometheus *url.URL
	// PublicMetrics exempts /metrics from authentication and authorization.
	PublicMetrics bool
	// Console is the access mode of the web console: [ConsoleAuto] (the default), [ConsoleOpen] or
	// [ConsoleOff].
	Console string
	// StopTimeout limits the automatic shutdown after a failure. The default is 10 seconds.
	StopTimeout time.Duration
	// OnFatal, if not nil, is called once on the first fatal error. It runs synchronously on the
	// goroutine that detected the error, before that error triggers shutdown. It may exit the
	// process.
	OnFatal func(error)
	// Internal is reserved for the troupe command and troupetest. Leave it nil.
	Internal any
}

// Listener is an endpoint for Kafka clients.
type Listener struct {
	Name           string // for example, PLAINTEXT
	Listen         string // host:port; port 0 selects a free port
	AdvertisedHost string // defaults to the listen host
	AdvertisedPort int32  // defaults to the listen port
}

// Endpoint is an endpoint for other nodes.
type Endpoint struct {
	Listen     string // host:port; port 0 selects a free port
	Advertised string // host:port; an empty value or port 0 defaults to the listen address
}

// Peer holds the advertised addresses of a node's Control and Bulk endpoints, as host:port.
type Peer struct{ Control, Bulk string }

// Disabled turns off the mechanism or limit of a numeric field of [Disk].
const Disabled = -1

// Disk configures the protection of the data directory. Each field corresponds to a disk.* setting of
// the troupe command. A zero field selects that setting's default, and a negative field means [Disabled].
type Disk struct {
	MinFreeBytes        int64         // disk.free.min.bytes
	MinFreePercent      float64       // disk.free.min.percent
	BallastBytes        int64         // disk.ballast.bytes
	SlowSyncThreshold   time.Duration // disk.slow.sync.threshold
	ScrubInterval       time.Duration // disk.scrub.interval
	ScrubBytesPerSecond int64         // disk.scrub.bytes.per.second
	DisableExtents      bool          // the inverse of disk.extents.enabled
	ErasureDeadline     time.Duration // disk.erasure.deadline
}

// applyDefaults fills in the unset fields. It must be called only once, because it also replaces
// Disabled with 0, as package node expects.
func (c *Config) applyDefaults() {
	c.Console = cmp.Or(c.Console, ConsoleAuto)
	c.StopTimeout = cmp.Or(c.StopTimeout, startup.DefaultStopTimeout)
	if c.MemoryLimit == 0 {
		c.MemoryLimit = startup.DefaultMemory(1)
	}

	d := &c.Disk
	d.MinFreeBytes = max(cmp.Or(d.MinFreeBytes, startup.DefaultMinFreeBytes), 0)
	d.MinFreePercent = max(cmp.Or(d.MinFreePercent, startup.DefaultMinFreePercent), 0)
	d.BallastBytes = max(cmp.Or(d.BallastBytes, startup.DefaultBallastBytes), 0)
	d.SlowSyncThreshold = max(cmp.Or(d.SlowSyncThreshold, startup.DefaultSlowSyncThreshold), 0)
	d.ScrubInterval = max(cmp.Or(d.ScrubInterval, startup.DefaultScrubInterval), 0)
	d.ErasureDeadline = max(cmp.Or(d.ErasureDeadline, startup.DefaultErasureDeadline), 0)
}

// scrub returns the scrub configuration. applyDefaults leaves the rate alone, because its default
// depends on the size of the store.
func (d Disk) scrub() node.Scrub {
	s := node.Scrub{Interval: d.ScrubInterval, BytesPerSecond: max(d.ScrubBytesPerSecond, 0)}
	if d.ScrubBytesPerSecond == 0 {
		s.BytesPerSecond, s.MaxPassTime = startup.MinScrubBytesPerSecond, startup.MaxScrubPassTime
	}
	return s
}

// newBroker validates c and returns a Broker with all defaults and derived options.
func newBroker(c Config) (*Broker, error) {
	c.applyDefaults()
	if err := c.validate(); err != nil {
		return nil, err
	}

	b := &Broker{started: make(chan struct{}), done: make(chan struct{})}
	if h, ok := c.Internal.(*hooks.Options); ok {
		b.hooks = *h
	} else if c.Internal != nil {
		return nil, errors.New("broker: Config.Internal must be nil")
	}

	c.Logger = b.newLogger(c.Logger)
	b.config = c
	b.hooks.Env = cmp.Or(b.hooks.Env, new(node.DefaultEnv()))

	auditOptions := &b.hooks.Audit
	auditOptions.Node = c.NodeID
	auditOptions.Version = b.hooks.Version
	auditOptions.Logger = c.Logger
	auditOptions.Fatal = b.fail

	telemetryOptions := &b.hooks.Telemetry
	telemetryOptions.NodeID = c.NodeID
	telemetryOptions.Version = b.hooks.Version
	telemetryOptions.Logger = c.Logger
	telemetryOptions.Fatal = b.fail
	telemetryOptions.Dropped = func() telemetry.DroppedOutput {
		return telemetry.DroppedOutput{LogRecords: b.logs.Dropped(), AuditEvents: b.nodeConfig.Audit.Dropped()}
	}
	telemetryOptions.Partitions = cmp.Or(telemetryOptions.Partitions, telemetry.Auto)

	b.nodeConfig = b.newNodeConfig()
	b.nodeConfig.OnStartupProgress = b.hooks.OnStartupProgress
	return b, nil
}

func (b *Broker) newNodeConfig() node.Config {
	c := &b.config
	n := node.Config{
		ID:       metadata.NodeID(c.NodeID),
		Dir:      c.DataDir,
		Rack:     c.Rack,
		Control:  node.Endpoint(c.Control),
		Bulk:     node.Endpoint(c.Bulk),
		Security: b.hooks.PeerSecurity,
		HTTPS:    c.HTTPS && c.HTTP != "",
		Peers:    make(map[metadata.NodeID]transport.Address),
		Join:     c.Join,
		Settings: c.Settings,
		Version:  b.hooks.Version,
		Disk: node.Disk{
			Watermarks:   diskspace.Watermarks{FreeBytes: c.Disk.MinFreeBytes, FreePercent: c.Disk.MinFreePercent},
			BallastBytes: c.Disk.BallastBytes, SlowSync: c.Disk.SlowSyncThreshold,
			DisableExtents: c.Disk.DisableExtents, ErasureDeadline: c.Disk.ErasureDeadline,
		},
		Scrub:  c.Disk.scrub(),
		Memory: c.MemoryLimit,
		Cores:  runtime.GOMAXPROCS(0),
		Logger: c.Logger,
		Level:  c.LogLevel,
		Fatal:  b.handleFatalError,

		RebuildBytesPerSecond: c.RebuildBytesPerSecond,
		ClaimBootstrap:        b.hooks.ClaimBootstrap,
		StartupFile:           b.hooks.StartupFile,
		DisableBootstrap:      c.DisableBootstrap,
		WatchCallers:          !b.hooks.SkipBootstrapWait,
		AutoReplaceDisk:       c.AutoReplaceDisk,
	}

	for _, l := range c.Listeners {
		n.Listeners = append(n.Listeners, node.Listener(l))
	}
	for id, p := range c.Peers {
		n.Peers[metadata.NodeID(id)] = transport.Address(p)
	}
	return n
}
