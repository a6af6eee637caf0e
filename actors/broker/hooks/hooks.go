package hooks

import (
	"context"
	"net/http"

	"github.com/troupe-mq/troupe/actors/monitoring/logqueue"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/telemetry"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/actors/web/console"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Options extends broker.Config. Assign a pointer to Config.Internal.
type Options struct {
	Env          *node.Env // storage and peer transport; nil selects the disk and TCP
	Version      string    // build version
	PeerSecurity transport.Security
	// WarnInsecure and SecuredController set WarnOnly and SecuredController in startup.Listeners.
	WarnInsecure, SecuredController bool
	// Audit is disabled if its File is empty. The broker sets the node ID, version, logger and fatal
	// error handler of Audit and Telemetry.
	Audit     audit.Options
	Telemetry telemetry.Options
	// LogQueue, if not nil, is the queue that the broker flushes and monitors. The broker then calls
	// Config.Logger directly, so that logger must not block.
	LogQueue *logqueue.Queue
	// SkipBootstrapWait forms a new cluster without first listening for an existing one.
	SkipBootstrapWait bool
	// ClaimBootstrap sets the field of node.Config.
	ClaimBootstrap func(ctx context.Context, disks string) error
	// OnStartupProgress sets the field of node.Config.
	OnStartupProgress func(status string)
	// StartupFile sets the field of node.Config.
	StartupFile node.StartupFile
	// FaultHandler, if not nil, serves fault injection endpoints under /dev/.
	FaultHandler http.Handler
	Registry     *Registry // nil disables the schema registry
	// ExternalRegistry, if not nil, replaces Registry for the records in the console. It must be
	// safe for concurrent use.
	ExternalRegistry recordcodec.Registry
}

// Registry configures the schema registry. Obtain it from registryhook.New. The broker does not
// import the implementation, so that applications without a registry do not compile it.
type Registry struct {
	Listen string // host:port; port 0 selects a free port
	HTTPS  bool   // use the certificate of broker.Config.HTTPS
	// AdvertisedURL defaults to the bound port on the first Kafka listener's advertised host, or to
	// the bound address if that is a loopback address.
	AdvertisedURL string
	NewService    func(host.Node) host.Service
	NewHandler    func(host.Service, *httpauth.Gate) http.Handler
	NewConsole    func(host.Service, *httpauth.Gate) console.OpenRegistry
}

// Node returns the node of a *broker.Broker.
func Node(b interface{ Internal() any }) *node.Node { return b.Internal().(*node.Node) }

// InMemory returns an Options.Env that stores data in s instead of on disk. The store
// outlives the broker, so a broker restarted with the same store recovers its data.
func InMemory(s *memory.Store) *node.Env {
	env := node.DefaultEnv()
	env.ScratchFiles = false
	env.Store = func(node.Config) (storage.Store, error) {
		s.Reopen()
		return s, nil
	}
	return &env
}

// WithNetwork returns a copy of env in which node id reaches its peers over the in-process network
// n. Kafka clients still connect over TCP.
func WithNetwork(env *node.Env, n *transport.Network, id metadata.NodeID) *node.Env {
	result := *env
	result.Transport = func(o transport.Options) (transport.Transport, error) {
		return n.NewTransport(id, o.Fatal), nil
	}
	return &result
}
