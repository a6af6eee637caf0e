// Package storage defines a node's durable state: the log entries, Raft state and checkpoints of
// every replica that it hosts.
//
// The contract is [Store]. storage/badger implements it with one Badger database per node.
// storage/memory implements it in memory and simulates power loss for tests and the simulator.
package storage

import (
	"errors"
	"syscall"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// NodeID is the Kafka broker ID. It is non-negative and assigned by the operator.
type NodeID int32

// RaftGroupID identifies a Raft group. The metadata Raft group allocates IDs and never reuses them.
// Zero means none.
type RaftGroupID uint64

// ReplicaID identifies a Raft group member and is unique across the cluster. The metadata Raft
// group allocates IDs and never reuses them, so a replica that loses its disk rejoins with a new
// ID. Zero means none.
type ReplicaID uint64

// Position identifies a Raft log entry by index and term.
type Position struct {
	Index uint64
	Term  uint64
}

// LogRange is the range of entries (Start, Last]. The zero value means no range.
type LogRange struct{ Start, Last Position }

// State is a replica's durable metadata. It is committed atomically with the entries that it
// describes, so it never refers to a missing entry.
type State struct {
	RaftGroup RaftGroupID
	Replica   ReplicaID
	// Generation selects the key space that holds the current log.
	Generation uint32
	// Next is the stored range of generation Generation+1, which stages a log during snapshot
	// transfer and is not yet readable. An append that increments Generation atomically activates
	// that log and must leave Next empty.
	Next LogRange

	// Term, Vote and Commit are Raft's HardState.
	Term, Vote, Commit uint64

	// Start is Raft's compacted position, immediately before the first retained entry. Entries at
	// or below it are unreadable, even if their keys are still on disk.
	Start Position
	// Last is the position of the last entry, or Start if the log is empty. Entries above it are
	// unreadable, even if a truncated tail is still on disk.
	Last Position
}

// Checkpoint is the serialized state machine at an applied entry. A restarted replica resumes
// applying from it. Invariant: State.Start.Index <= Checkpoint.Index <= State.Last.Index.
type Checkpoint struct {
	Position                   // the last entry contained in Machine
	Conf     *raftpb.ConfState // Raft membership at Position; never nil
	Machine  []byte            // result of the state machine's Snapshot method
}

// Append is an atomic update to one replica's durable state.
type Append struct {
	// State is the complete replica state after the append. It identifies the replica. Entries
	// above State.Last are truncated.
	State State
	// Entries are contiguous and end at State.Last, or are empty if only the state changes. They
	// replace stored entries from Entries[0].Index onward. The store never modifies them and does
	// not retain them after Write returns.
	Entries []*raftpb.Entry
	// NextEntries are contiguous and end at State.Next.Last. They either extend the next generation
	// or, if they start directly after State.Next.Start, replace it. They must be empty if the
	// generation changes.
	NextEntries []*raftpb.Entry
	// Checkpoint, if non-nil, replaces the replica's checkpoint.
	Checkpoint *Checkpoint
	// Remove deletes the replica and its data, leaving a tombstone that rejects further writes. All
	// other fields except State.RaftGroup and State.Replica are ignored.
	Remove bool
	// Quarantine permanently marks a replica that lost acknowledged data as suspect, as if it had
	// failed verification on open. All other fields except State.RaftGroup and State.Replica are
	// ignored.
	Quarantine bool
	// Cold hints that Entries are unlikely to be read on this node and need not be cached. It is
	// not persisted and does not affect durability or read results.
	Cold bool
}

// Node is the persistent identity record that a node loads before it contacts its peers.
type Node struct {
	ClusterID string `json:"ClusterID"` // empty until bootstrap or join
	NodeID    NodeID `json:"NodeID"`
	// random ID of the data directory; changes when the disk is replaced
	Incarnation uint64 `json:"Incarnation"`
	// BootstrapMembers maps the cluster's initial members to their incarnations at bootstrap. It is
	// nil until this node has bootstrapped or joined.
	BootstrapMembers map[NodeID]uint64 `json:"BootstrapMembers"`
	// RetiredIncarnation is the incarnation that was abandoned when this disk was found to be
	// rolled back, or 0.
	RetiredIncarnation uint64 `json:"RetiredIncarnation,omitempty"`
	// RetiredBootstrapMembers preserves BootstrapMembers of the retired incarnation while its data
	// remains on disk. See Restored.
	RetiredBootstrapMembers map[NodeID]uint64 `json:"RetiredBootstrapMembers,omitempty"`
	// Run is this node's current or most recent run. Peers holds the latest runs reported by other
	// nodes. Nodes compare them to detect a disk that was rolled back.
	Run   Run            `json:"Run"`
	Peers map[NodeID]Run `json:"Peers,omitempty"`
	// Histories holds the latest runs of this node and of each peer that exchanged Raft messages,
	// oldest first. The map and its slices are immutable, like the next two fields.
	Histories map[NodeID][]RunStart `json:"Histories,omitempty"`
	// Separations holds at most one element per peer.
	Separations []Separation `json:"Comparisons,omitempty"`
	// Displacement is set if the store must be set aside at the next start.
	Displacement *Displacement `json:"Displacement,omitempty"`
	// Rewound is true if the disk was restored from a cluster-wide backup and the metadata has not
	// yet advanced its ID counters. Until then, the metadata could reallocate IDs that exist on
	// some disks.
	Rewound bool `json:"Rewound,omitempty"`
	// Scrub lets background verification resume after a restart.
	Scrub ScrubProgress `json:"Scrub,omitzero"`
}

// Restored returns the node record to use after a cluster-wide restore from backups. It clears the
// peer runs, and reinstates the retired incarnation if its data still exists. It must be applied to
// every disk, or peers will continue to report a rollback.
func (n Node) Restored() Node {
	n.Peers = nil
	n.Histories = nil
	n.Separations = nil
	n.Displacement = nil
	n.Rewound = true

	if n.BootstrapMembers == nil && n.RetiredBootstrapMembers != nil {
		n.Incarnation = n.RetiredIncarnation
		n.BootstrapMembers = n.RetiredBootstrapMembers
		n.RetiredIncarnation = 0
		n.Run = Run{}
	}
	n.RetiredBootstrapMembers = nil
	return n
}

// Run identifies one execution of a node process on a data directory.
type Run struct {
	Incarnation    uint64 `json:"Incarnation"`    // identifies the data directory
	Number         uint64 `json:"Number"`         // incremented on each start
	ID             uint64 `json:"ID"`             // random, generated on each start
	DurableVersion uint64 `json:"DurableVersion"` // see Store.DurableVersion
}

// ErrClosed is returned by operations on a closed store.
var ErrClosed = errors.New("storage: closed")

// ErrUnsupportedFormat is matched by the error for a store that another build wrote in a different
// format. Such a store is not corrupt, and must be left unchanged.
var ErrUnsupportedFormat = errors.New("unsupported data directory format")

// ErrUpgradeRequired is matched by the error for an intact log entry or snapshot that only a newer
// build can interpret. The replica must be left unchanged, so that such a build can resume it.
var ErrUpgradeRequired = errors.New("this build is too old")

// UpgradeRequiredError is a detailed message that matches ErrUpgradeRequired.
type UpgradeRequiredError string

func (e UpgradeRequiredError) Error() string { return string(e) }

// Is reports whether target is ErrUpgradeRequired.
func (UpgradeRequiredError) Is(target error) bool { return target == ErrUpgradeRequired }

// ErrNotFound is returned if a replica, checkpoint or node record does not exist.
var ErrNotFound = errors.New("storage: not found")

// ErrCorrupt indicates that stored data failed verification. The affected replica must be
// quarantined, unless the error is a Damage of committed entries.
var ErrCorrupt = errors.New("storage: corrupt")

// ReadRetryDelay is the delay before a read that failed with an I/O error is repeated.
const ReadRetryDelay = 5 * time.Second

// IsReadIOError reports whether err is an ErrCorrupt that was caused by EIO. Such an error can be
// transient, so it counts as corruption only if it recurs after ReadRetryDelay.
func IsReadIOError(err error) bool { return errors.Is(err, ErrCorrupt) && errors.Is(err, syscall.EIO) }

// ErrOutOfRange is returned for entries outside (State.Start, State.Last].
var ErrOutOfRange = errors.New("storage: index out of range")

// Store is the durable state of one node. It is safe for concurrent use, but concurrent calls to Write
// must affect different replicas. They become durable in any order. The node calls Write during
// startup, and the group commit writer afterwards.
type Store interface {
	Repairer

	// Node returns the node record, or ErrNotFound on a new disk.
	Node() (Node, error)
	// WriteNode replaces the node record, durably.
	WriteNode(Node) error

	// Replicas returns the state of all replicas, sorted by ID. It omits those returned by
	// SuspectReplicas, such as replicas with gaps in their logs.
	Replicas() ([]State, error)
	// SuspectReplicas returns the replicas that failed verification on open or were quarantined.
	// Each reason wraps ErrCorrupt.
	SuspectReplicas() map[ReplicaID]error

	// IsRemoved reports whether the replica has a tombstone and therefore rejects writes.
	IsRemoved(ReplicaID) bool

	// MaxCreatedReplica returns the last value passed to SetMaxCreatedReplica, or 0.
	MaxCreatedReplica() ReplicaID
	// SetMaxCreatedReplica durably records that all replicas assigned to this node, up to the given
	// ID, have been created. If one is later missing, the store has lost it. The value is stored
	// separately and survives the loss of recent writes. Errors are fatal to the process.
	SetMaxCreatedReplica(ReplicaID) error

	// Write persists the appends with one synced transaction. On success they survive power
	// loss. If the error wraps ErrInvalidAppend or ErrRemoved, nothing was written and the appends
	// of other replicas may be retried. After any other error the process must stop acknowledging
	// writes and exit.
	Write([]Append) error

	// Entries reads entries [lo, hi) of the replica's current generation, limited to maxBytes of
	// data but always at least one entry. The caller owns the result; the store never modifies it.
	// It returns ErrOutOfRange if lo is outside the log or hi exceeds State.Last.Index+1, and
	// ErrCorrupt if verification fails: a *Damage for the first affected entry, if the scope is known.
	Entries(r ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error)
	// Checkpoint returns the replica's checkpoint, or ErrNotFound.
	Checkpoint(r ReplicaID) (*Checkpoint, error)

	// DurableVersion returns the sequence number of the last durable transaction. It is monotonic,
	// so a decrease indicates that the disk was rolled back.
	DurableVersion() uint64
	// Usage returns disk usage statistics. It may be slow but does not wait for a stalled write, so
	// it may omit recent writes. It omits old entries until an IndexChecker is done.
	Usage() Usage
	// DiskSpace returns the free and total file system space. It costs one system call.
	DiskSpace() DiskSpace

	// Close releases the store's resources. Written data is preserved.
	Close() error
}

// DiskSpace describes the store's file system, in bytes. Total is 0 if the size is unknown or
// unlimited.
type DiskSpace struct{ Free, Total int64 }

// Usage holds a store's disk usage, in bytes.
type Usage struct {
	Disk int64 // on disk
	Free int64 // free bytes on the file system, 0 if unknown
	// Live is the size of live entry and checkpoint data, accurate to about 1/30 of each log.
	Live int64
	// InBadger and InExtents are the sizes of the stored entries in Badger and in extent files.
	// They include framing, and deleted entries that are still indexed.
	InBadger, InExtents int64
	// Reclaimed is the space freed by garbage collection since the store was opened.
	Reclaimed uint64
	// ErasureOverdue is the time by which deleted entries may have outlived the erasure deadline,
	// or 0.
	ErasureOverdue time.Duration
	// UnsupportedFileSystem names the store's file system, if it is none of SupportedFileSystems.
	UnsupportedFileSystem string
}

// SupportedFileSystems names the file systems that are supported for production. Others may not
// free the space that the store counts as freed, or may not make a synced write durable.
const SupportedFileSystems = "ext4 and XFS"
