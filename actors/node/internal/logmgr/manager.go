package logmgr

import (
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Replicas provides access to the running local replicas.
type Replicas interface {
	All() []*replica.Ref
	Each(f func(*replica.Ref))
}

// Options holds the dependencies of a Manager.
type Options struct {
	// BackupPending, if set, reports whether compaction should wait for a backup to read the
	// partition.
	BackupPending func(storage.RaftGroupID) bool

	Replicas          Replicas
	Space             *SpaceMonitor
	Disk              storage.Store // the underlying store
	Store             storage.Store // wraps Disk; quarantines a replica when a read finds corruption
	Dir               string        // data directory
	ScratchDir        string        // directory for temporary files; empty without a disk
	Settings          nodectx.Settings
	Scrub             ScrubConfig
	MaxCompactionKeys int // capacity of the compaction key map; 0 selects the partition's limit
	// PeerClocks returns the clocks of the nodes that respond, in Unix milliseconds. Older versions
	// report 0.
	PeerClocks func([]metadata.NodeID) map[metadata.NodeID]int64
	// DiskLossBlocker returns the reason why the cluster still needs a node's data, or "" if it
	// does not.
	DiskLossBlocker func(metadata.NodeID) string
	// SyncMetadata blocks until the image contains all committed changes. No data may be deleted
	// if it fails.
	SyncMetadata func() error
}

// Manager runs retention, log compaction and scrubbing. It is safe for concurrent use.
type Manager struct {
	Options
	nodeCtx  *nodectx.Node
	scrubbed scrubCounters
	// clockSkewed is set if the last measured offset exceeded clockSkewWarnThreshold.
	clockSkewed atomic.Bool
	// clockOffsetMS is local time minus cluster time, or nil if unknown.
	clockOffsetMS atomic.Pointer[int64]
}

// New returns a Manager for the node.
func New(nodeCtx *nodectx.Node, o Options) *Manager { return &Manager{Options: o, nodeCtx: nodeCtx} }

// metadataCurrent reports whether a task that deletes data may run, and logs the cause if not.
// Callers read the time first, so that they never apply a policy to a time after its replacement.
func (u *Manager) metadataCurrent(task string) bool {
	err := u.SyncMetadata()
	if err != nil && !u.nodeCtx.Stopped() {
		u.nodeCtx.Log.Warn("skipping log cleanup: metadata may be stale", "task", task, "error", err)
	}
	return err == nil
}
