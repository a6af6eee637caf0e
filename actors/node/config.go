package node

import (
	"log/slog"

	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Listener is an endpoint for Kafka clients.
type Listener struct {
	Name           string // e.g. PLAINTEXT
	Listen         string // host:port to listen on; port 0 takes one that is free
	AdvertisedHost string // what clients are told to connect to; empty: where it listens
	AdvertisedPort int32  // 0: where it listens
}

// Endpoint is where a remote listens, and what the peers are told.
type Endpoint struct {
	Listen     string // host:port; port 0 takes one that is free
	Advertised string // host:port; empty, or with port 0: where it listens
}

// Disk is how much of its disk a node leaves free, and when it is slow.
type Disk = logmgr.Disk

// Scrub is how a node looks through what it has stored.
type Scrub = logmgr.Scrub

// Config is what a node is started with.
type Config struct {
	ID            metadata.NodeID
	Dir           string // data directory, created if missing
	Rack          string
	Listeners     []Listener // one at least
	Control, Bulk Endpoint
	// Security is how this node and its peers prove to each other who they are.
	Security transport.Security
	// HTTPS has the node's security know a certificate for HTTP, which whoever serves it asks for.
	HTTPS bool
	// Peers are the founders of the cluster, this node among them; empty makes a cluster of one.
	Peers map[metadata.NodeID]transport.Address
	// Join are the control addresses (host:port) of nodes of a cluster that is there already, for this
	// node to become a member of: asked in this order; empty for founders.
	Join     []string
	Settings map[string]string // Kafka's broker settings by name; invalid or unknown settings prevent startup
	Version  string            // of the build
	Limits   raft.Limits       // zero fields take defaults
	// LendBytes is how many bytes of its logs the node gives in a second to replicas elsewhere that
	// pull them; 64 MiB by default.
	LendBytes int64
	Disk      Disk
	Scrub     Scrub
	Memory    int64 // bytes that the process may use; 0: not known
	Logger    *slog.Logger
	Level     *slog.LevelVar  // of Logger, which clients may change; nil if it is fixed
	Tracer    *tracing.Tracer // nil while tracing is off
	Audit     *audit.Log      // where it is written who may do what; nil: nowhere
	// ClientMetrics takes what clients tell of themselves (KIP-714); nil: they are not asked.
	ClientMetrics clientmetrics.Receiver
	// Fatal is called, from any goroutine and maybe more than once, when the node is broken: a promise
	// could not be kept. It may end the process. Where it returns the node acknowledges nothing any
	// more and ends what runs; Stop it.
	Fatal func(error)
}
