package replica

import (
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

// Metrics holds the metrics shared by all replicas on a node. It is safe for concurrent use.
// Methods on a nil *Metrics are no-ops.
type Metrics struct {
	// CommitLatency is the time from proposal to response, in nanoseconds.
	CommitLatency latency.Histogram
	CommitEntries latency.Histogram // entries committed per mailbox batch
	// Election is the duration of each successful election, in nanoseconds.
	Election latency.Histogram
	// AppendBytes is the entry data size of each non-empty append sent to a follower.
	AppendBytes    latency.Histogram
	SnapshotBytes  latency.Histogram // state machine snapshot size
	SnapshotCreate latency.Histogram // nanoseconds from snapshot creation to durability
	// SnapshotApply is the time from receiving a snapshot until it and its log are durable, in
	// nanoseconds.
	SnapshotApply latency.Histogram

	// TailReads and StoreReads count the consumer reads served from memory and from storage.
	TailReads, StoreReads atomic.Uint64
}

// Counters holds a replica's cumulative counters since it was opened.
type Counters struct {
	Commits         uint64 `json:"Commits"` // entries committed
	ElectionsWon    uint64 `json:"ElectionsWon"`
	ElectionsLost   uint64 `json:"ElectionsLost"` // unsuccessful campaigns
	AppendsSent     uint64 `json:"AppendsSent"`   // messages with entries or a commit index, to followers
	AppendsReceived uint64 `json:"AppendsReceived"`
	// appends rejected by followers because of a log mismatch
	AppendsRejected   uint64 `json:"AppendsRejected"`
	Snapshots         uint64 `json:"Snapshots"` // created locally
	SnapshotsSent     uint64 `json:"SnapshotsSent"`
	SnapshotsReceived uint64 `json:"SnapshotsReceived"`
	Compactions       uint64 `json:"Compactions"`   // log start advances
	ConfigChanges     uint64 `json:"ConfigChanges"` // membership changes applied
	Records           uint64 `json:"Records"`
	Bytes             uint64 `json:"Bytes"`            // Records and Bytes count data committed as leader
	FetchedBytes      uint64 `json:"FetchedBytes"`     // returned to consumers
	FetchesOfDeleted  uint64 `json:"FetchesOfDeleted"` // consumer fetches below the log start
}

// Plus returns the field-wise sum of c and d.
func (c Counters) Plus(d Counters) Counters {
	return Counters{
		Commits:           c.Commits + d.Commits,
		ElectionsWon:      c.ElectionsWon + d.ElectionsWon,
		ElectionsLost:     c.ElectionsLost + d.ElectionsLost,
		AppendsSent:       c.AppendsSent + d.AppendsSent,
		AppendsReceived:   c.AppendsReceived + d.AppendsReceived,
		AppendsRejected:   c.AppendsRejected + d.AppendsRejected,
		Snapshots:         c.Snapshots + d.Snapshots,
		SnapshotsSent:     c.SnapshotsSent + d.SnapshotsSent,
		SnapshotsReceived: c.SnapshotsReceived + d.SnapshotsReceived,
		Compactions:       c.Compactions + d.Compactions,
		ConfigChanges:     c.ConfigChanges + d.ConfigChanges,
		Records:           c.Records + d.Records,
		Bytes:             c.Bytes + d.Bytes,
		FetchedBytes:      c.FetchedBytes + d.FetchedBytes,
		FetchesOfDeleted:  c.FetchesOfDeleted + d.FetchesOfDeleted,
	}
}

// FinalCounters holds the counters of a stopped replica. It outlives the replica so that node-wide
// sums never decrease. It is safe for concurrent use.
type FinalCounters struct{ counts atomic.Pointer[Counters] }

// Store records the final counters.
func (f *FinalCounters) Store(c Counters) { f.counts.Store(&c) }

// Load returns the final counters, or nil while the replica is running.
func (f *FinalCounters) Load() *Counters { return f.counts.Load() }

// CountRead implements logreader.ReadCounter.
func (m *Metrics) CountRead(inMemory bool) {
	if m == nil {
		return
	}

	if inMemory {
		m.TailReads.Add(1)
	} else {
		m.StoreReads.Add(1)
	}
}
