package node

import (
	"context"
	"log/slog"
	"runtime/pprof"
	"slices"

	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/monitoring/tracebuffer"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Listener is an endpoint for Kafka clients.
type Listener struct {
	Name           string // e.g. PLAINTEXT
	Listen         string // host:port; port 0 selects a free port
	AdvertisedHost string // host advertised to clients; defaults to the listen host
	AdvertisedPort int32  // 0 means the listen port
}

// Endpoint holds the listen and advertised addresses of a peer listener.
type Endpoint struct {
	Listen     string // host:port; port 0 selects a free port
	Advertised string // host:port; an empty value or port 0 defaults to the listen address
}

// Disk configures the free space reserve and the slow sync threshold.
type Disk = logmgr.DiskConfig

// Scrub configures background verification of stored data.
type Scrub = logmgr.ScrubConfig

// StartupFile provides the state of a file that the caller applies before the node serves clients.
type StartupFile interface {
	status.StartupFile
	// IsTopicPending reports whether the file declares the topic and is not applied yet. It must be
	// safe for concurrent use and must not block.
	IsTopicPending(name string) bool
}

// CloneError is the fatal error of a node that runs on a copy of a running member's data directory.
type CloneError = membership.CloneError

// SecondClusterError is the fatal error of a one-node cluster whose node is a member of another
// cluster.
type SecondClusterError = membership.SecondClusterError

// Config is the startup configuration of a node.
type Config struct {
	ID            metadata.NodeID
	Dir           string // data directory, created if missing
	Rack          string
	Listeners     []Listener // at least one is required
	Control, Bulk Endpoint
	// Security configures mutual authentication between nodes.
	Security transport.Security
	// HTTPS loads a certificate for the HTTP server, which obtains it through Node.Security.
	HTTPS bool
	// Peers are the initial cluster members, including this node. If empty, the node bootstraps a
	// single-node cluster.
	Peers map[metadata.NodeID]transport.Address
	// DisableBootstrap makes the node fail instead of forming a new cluster.
	DisableBootstrap bool
	// ClaimBootstrap, if not nil, durably records the initial members' disks outside the cluster. It
	// must fail if a different value is recorded. A new cluster forms only if it succeeds.
	ClaimBootstrap func(ctx context.Context, disks string) error
	// WatchCallers makes a node with an empty data directory listen for transport.RedialWindow before
	// it forms a cluster, and fail if a node of another cluster calls it as a member. It has no effect
	// if the control port is 0.
	WatchCallers bool
	// AutoReplaceDisk lets a member rejoin with an empty data directory at its registered address,
	// once all its partitions have a caught-up majority on other nodes.
	AutoReplaceDisk bool
	// Join lists control addresses (host:port) of an existing cluster to join, tried in order. A node
	// in Peers bootstraps a cluster only after all of them have reported a new disk.
	Join     []string
	Settings map[string]string // Kafka's broker settings by name; invalid or unknown settings prevent startup
	Version  string            // build version
	Limits   raft.Limits       // zero fields take defaults
	// RebuildBytesPerSecond limits the rate at which the node sends log chunks to rebuilding
	// replicas. The default is 64 MiB/s.
	RebuildBytesPerSecond int64
	Disk                  Disk
	Scrub                 Scrub
	Memory                int64 // process memory limit in bytes; 0 if unknown
	Cores                 int   // CPUs that the node can use; 0 selects the limits of a small machine
	Logger                *slog.Logger
	Level                 *slog.LevelVar   // Logger's level, adjustable by clients; nil if fixed
	Tracer                *tracing.Tracer  // nil while tracing is off
	Audit                 *audit.Log       // records authorization decisions; nil disables auditing
	AuditSettings         configdef.Values // see audit.Options.Settings
	History               *history.Store   // console history served to peers; nil if disabled

	TraceBuffer *tracebuffer.Buffer // receives the spans of Tracer; nil if disabled

	// ClientMetrics receives metrics pushed by clients (KIP-714). If nil, no metrics are requested.
	ClientMetrics clientmetrics.Receiver
	// Registry configures the schema registry. The zero value disables it.
	Registry host.Config
	// StartupFile, if not nil, is part of the node's readiness and health.
	StartupFile StartupFile
	// ProfileLabels are added to the pprof labels of the node's goroutines.
	ProfileLabels pprof.LabelSet
	// OnStartupProgress, if not nil, receives descriptions of the progress while the store opens.
	OnStartupProgress func(status string)
	// BeforeStart, if not nil, is called when the store is open, before the node serves peers or
	// clients. An error prevents the start. storedImage reads the metadata of the previous run.
	BeforeStart func(storedImage func() (*metadata.Image, error)) error
	// Fatal is called on an unrecoverable error or a panic, from any goroutine and possibly more than
	// once. It may exit the process. If it returns, the node stops acknowledging requests and cancels
	// its tasks, and the caller must call Stop.
	Fatal func(error)
}

// seeds returns the join addresses that do not belong to a node in Peers.
func (c *Config) seeds() []string {
	seeds := slices.Clone(c.Join)
	for _, peer := range c.Peers {
		seeds = slices.DeleteFunc(seeds, func(address string) bool { return address == peer.Control })
	}
	return seeds
}
