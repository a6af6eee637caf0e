package replica

import (
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// Role is a replica's current Raft role.
type Role uint8

// Replica roles. Leader is published only after the replica applies an entry of its own term, so
// its high watermark is at least that of every previous leader.
const (
	Follower Role = iota
	Candidate
	Leader
	Learner
)

// View is an immutable snapshot of a replica for readers. It is published atomically after each
// mailbox batch that changes it.
type View struct {
	RaftGroup storage.RaftGroupID
	Replica   storage.ReplicaID

	Role   Role
	Leader storage.ReplicaID // 0 if unknown
	Epoch  int32             // Raft's term, Kafka's leader epoch
	Conf   *raftpb.ConfState // membership as of the last applied entry; read-only

	// InSync is the ISR, whose members can lag by replica.lag.time.max.ms. A decision that relies on a
	// voter's data must use CaughtUp, the subset whose disks lag by at most a heartbeat, which may
	// omit the leader. Both are nil on non-leaders.
	InSync   []storage.ReplicaID
	CaughtUp []storage.ReplicaID
	// Readers lists the other voters and learners that are sufficiently caught up to serve reads.
	// It is set only on the leader.
	Readers []storage.ReplicaID

	logreader.Log // committed records

	Import           partition.ImportState
	OpenTransactions int

	logEnd    int64                 // see LogEnd; a change does not publish a new view
	traced    []tracing.TracedRange // the newest traced records that this leader committed
	publisher *viewPublisher        // source of later views
}

// LogEnd returns the leader's log end offset, including uncommitted records, or the high watermark
// on other replicas. The value is at least as recent as the view. If the leader's disk is slow, a
// follower can expose records first, so a fetch offset above the leader's high watermark can still
// be in range.
func (v *View) LogEnd() int64 {
	if v.Role != Leader || v.publisher == nil {
		return v.HighWatermark
	}
	return max(v.HighWatermark, v.publisher.end.Load())
}

// EpochEnd returns the epoch and end offset for OffsetForLeaderEpoch; see partition.EpochEnd. As in
// Kafka, the current epoch ends at the log end offset.
func (v *View) EpochEnd(epoch int32) (int32, int64) {
	end := v.HighWatermark
	if epoch == v.Epoch {
		end = v.LogEnd()
	}
	return partition.EpochEnd(v.Epochs(), epoch, v.Epoch, end)
}

// viewPublisher stores the current View and notifies watchers of changes.
type viewPublisher struct {
	current atomic.Pointer[View]
	end     atomic.Int64 // log end offset, including uncommitted records
	logs    logreader.Shared
	expiry  tailExpiry

	Watchers // notified after each published View, and when the replica stops
}

// View returns the newest view, never nil.
func (v *viewPublisher) View() *View { return v.current.Load() }

// publish stores view and notifies the watchers.
func (v *viewPublisher) publish(view *View) {
	// A watcher that was woken first could read the old view and wait again, missing this change.
	v.setView(view)
	v.NotifyWatchers()
}

// setView stores view without notifying the watchers.
func (v *viewPublisher) setView(view *View) {
	v.current.Store(view)
	v.logs.Publish(&view.Log)
	v.expiry.hasEntries.Store(view.HasTail())
}
