package raft

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// BootstrapPosition is the log position at which a group's initial replicas start, as if all
// earlier entries were compacted. It is nonzero so that a replica that joins later with an empty
// log must learn the membership from a snapshot.
var BootstrapPosition = storage.Position{Index: 10, Term: 5}

// Reader reads durable entries. storage.Store implements it.
type Reader interface {
	Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error)
}

// DefaultChunkBytes is the default value of Limits.ChunkBytes.
const DefaultChunkBytes = 256 << 10

// Limits configures the timeouts and resource limits of a Raft group. Zero fields use the default.
type Limits struct {
	// ElectionTicks is the election timeout, randomized up to twice this value. Default 12.
	ElectionTicks  int
	HeartbeatTicks int // ticks between heartbeats. Default HeartbeatTicks
	// MessageBytes is the maximum entry bytes per append; one entry is always allowed. Default 1
	// MiB.
	MessageBytes     uint64
	InflightBytes    uint64 // maximum in-flight bytes per follower. Default 8 MiB
	InflightMessages int    // maximum in-flight messages per follower. Default 256
	CacheBytes       uint64 // size of the recent entry cache. Default 1 MiB
	// CheckpointBytes is the minimum number of applied bytes that triggers a checkpoint. The size
	// of the last checkpoint is used if it is larger. Default 1 MiB.
	CheckpointBytes uint64
	// CheckpointCount is the minimum number of applied entries that triggers a checkpoint. The
	// threshold grows with the checkpoint size. Default 512.
	CheckpointCount uint64
	// ChunkBytes is the maximum entry bytes per chunk, and per append of a backlog; one entry is
	// always allowed. A log that fits in one chunk is inlined in the snapshot. Default 256 KiB.
	ChunkBytes  uint64
	KeepEntries uint64 // entries retained before a checkpoint with Compact. Default 1024
	// MaxLagTicks is the time for which a voter can lack a committed entry and remain in the ISR.
	// Default 300.
	MaxLagTicks uint64
}

// HeartbeatTicks is the default of Limits.HeartbeatTicks: a third of the shortest election timeout.
const HeartbeatTicks = 4

func (l *Limits) setDefaults() {
	setDefault(&l.ElectionTicks, 12)
	setDefault(&l.HeartbeatTicks, HeartbeatTicks)
	setDefault(&l.MessageBytes, 1<<20)
	setDefault(&l.InflightBytes, 8<<20)
	setDefault(&l.InflightMessages, 256)
	setDefault(&l.CacheBytes, 1<<20)
	setDefault(&l.CheckpointBytes, 1<<20)
	setDefault(&l.CheckpointCount, 512)
	setDefault(&l.ChunkBytes, DefaultChunkBytes)
	setDefault(&l.KeepEntries, 1024)
	setDefault(&l.MaxLagTicks, 300)
}

func setDefault[T int | uint64](field *T, value T) {
	if *field == 0 {
		*field = value
	}
}

// Config contains the parameters for opening a Replica.
type Config struct {
	State      storage.State       // persisted replica state
	Checkpoint *storage.Checkpoint // persisted checkpoint; must not be nil
	Entries    Reader
	Machine    Machine
	Limits     Limits
	// Compact enables discarding entries covered by a checkpoint, as the metadata Raft group does.
	// It is false for partitions, whose log contains the records.
	Compact bool
	// SyncCommit delays applying an entry until a commit index that covers it is durable, at the
	// cost of one more write. After a restart, the replica then applies at least as many entries as
	// before, even without a quorum. The metadata Raft group sets it.
	SyncCommit bool
	// HasReaders reports whether the replica was read recently. A follower with readers receives
	// commit indexes immediately. Other followers receive them with the next append or heartbeat,
	// and their writes are marked cold (see storage.Append). If nil, all replicas are assumed to
	// have readers.
	HasReaders func() bool
	// BorrowCache, if set, lets the cache of a follower without readers exceed Limits.CacheBytes. Its
	// entries bypass the page cache, so it would otherwise have to read them from the disk to apply
	// them. Each call replaces the previous loan, and returns the granted part of the requested bytes.
	BorrowCache func(bytes uint64) uint64
	// Unwritten, if set, lets a leader apply committed entries before its own store has them. It
	// must be nil with SyncCommit.
	Unwritten Unwritten
	// PeerHealth returns the health of a member's node. If nil, all members are PeerSuspect.
	PeerHealth func(storage.ReplicaID) PeerHealth
	// CanCatchUp reports whether a member's node is able to persist entries. Otherwise, the member leaves
	// the ISR as soon as it lags. If nil, no member may lag.
	CanCatchUp func(storage.ReplicaID) bool
	// HasRoom reports whether the link to a member can take this many bytes of new entries now.
	// Rejected entries become a backlog (see Effects.Backlogs). If nil, links are unlimited and no
	// backlog waits.
	HasRoom func(to storage.ReplicaID, bytes int) bool
}

func (c *Config) validate() error {
	switch {
	case c.State.RaftGroup == 0 || c.State.Replica == 0:
		return errors.New("raft: Raft group ID and replica ID must be nonzero")
	case c.Checkpoint == nil || c.Checkpoint.Conf == nil:
		return errors.New("raft: a checkpoint with the group membership is required")
	case c.Checkpoint.Index < c.State.Start.Index || c.Checkpoint.Index > c.State.Last.Index:
		return fmt.Errorf("raft: checkpoint index %d is outside the log range (%d, %d]",
			c.Checkpoint.Index, c.State.Start.Index, c.State.Last.Index)
	case c.State.Commit > c.State.Last.Index:
		return fmt.Errorf("raft: commit index %d exceeds last index %d: the log tail is missing",
			c.State.Commit, c.State.Last.Index)
	}
	return nil
}

// Join returns the initial write for a replica that joins an existing group. Its log and membership
// are empty until it receives a snapshot.
func Join(s storage.RaftGroupID, r storage.ReplicaID) storage.Append {
	return storage.Append{
		State:      storage.State{RaftGroup: s, Replica: r},
		Checkpoint: &storage.Checkpoint{Conf: &raftpb.ConfState{}},
	}
}

// Bootstrap returns the initial write for a replica of a new group with the given members.
func Bootstrap(s storage.RaftGroupID, r storage.ReplicaID, voters, learners []storage.ReplicaID) storage.Append {
	conf := &raftpb.ConfState{}
	for _, v := range voters {
		conf.Voters = append(conf.Voters, uint64(v))
	}
	for _, l := range learners {
		conf.Learners = append(conf.Learners, uint64(l))
	}

	return storage.Append{
		State: storage.State{
			RaftGroup: s,
			Replica:   r,
			Term:      BootstrapPosition.Term,
			Commit:    BootstrapPosition.Index,
			Start:     BootstrapPosition,
			Last:      BootstrapPosition,
		},
		Checkpoint: &storage.Checkpoint{Position: BootstrapPosition, Conf: conf},
	}
}

// raftConfig returns the etcd/raft configuration.
func (r *Replica) raftConfig() *raft.Config {
	return &raft.Config{
		ID:                        uint64(r.id),
		ElectionTick:              r.limits.ElectionTicks,
		HeartbeatTick:             r.limits.HeartbeatTicks,
		Storage:                   r.log,
		Applied:                   r.applied.Index,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             r.limits.MessageBytes,
		MaxCommittedSizePerReady:  math.MaxUint64,
		MaxInflightMsgs:           r.limits.InflightMessages,
		MaxInflightBytes:          r.limits.InflightBytes,
		CheckQuorum:               true,
		PreVote:                   true,
		ReadOnlyOption:            raft.ReadOnlySafe,
		DisableProposalForwarding: true,
		// The remaining members must first learn that the removal is committed. See Reconfigure.
		StepDownOnRemoval: false,
		Logger:            discardLogger{},
	}
}

// discardLogger discards etcd/raft's log output, because Effects and Status expose the same events.
// Fatal and Panic calls indicate invariant violations and panic.
type discardLogger struct{}

var _ raft.Logger = discardLogger{}

func (discardLogger) Debug(...any)            {}
func (discardLogger) Debugf(string, ...any)   {}
func (discardLogger) Info(...any)             {}
func (discardLogger) Infof(string, ...any)    {}
func (discardLogger) Warning(...any)          {}
func (discardLogger) Warningf(string, ...any) {}
func (discardLogger) Error(...any)            {}
func (discardLogger) Errorf(string, ...any)   {}

func (discardLogger) Fatal(v ...any)                 { panic(fmt.Sprint(v...)) }
func (discardLogger) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
func (discardLogger) Panic(v ...any)                 { panic(fmt.Sprint(v...)) }
func (discardLogger) Panicf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
