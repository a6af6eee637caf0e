package replica

import (
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// Meters are the histograms that all replicas of a node share. Safe for any goroutine; the methods
// of nil Meters do nothing.
type Meters struct {
	// ns from the turn that proposed until the turn that answers; one per proposal
	CommitLatency latency.Histogram
	CommitEntries latency.Histogram // entries that one turn found committed
	// ns from standing for election until leading; one per election won
	Election latency.Histogram
	// bytes of entry data in one message to a follower that brings some
	AppendBytes    latency.Histogram
	SnapshotBytes  latency.Histogram // of a machine's state
	SnapshotCreate latency.Histogram // ns from the turn that took a snapshot until it is durable
	// ns from being offered a snapshot until it and its log are durable
	SnapshotApply latency.Histogram

	// reads of committed records for consumers that found them in memory, or had to go to the store
	TailReads, StoreReads atomic.Uint64
}

// Counts are what a replica has counted since it was opened.
type Counts struct {
	Commits           uint64 `json:"Commits"` // entries committed
	Won               uint64 `json:"Won"`
	Lost              uint64 `json:"Lost"`        // elections it stood for
	AppendsSent       uint64 `json:"AppendsSent"` // messages with entries or a commit index, to followers
	AppendsReceived   uint64 `json:"AppendsReceived"`
	AppendsRejected   uint64 `json:"AppendsRejected"` // by followers whose log did not match
	Snapshots         uint64 `json:"Snapshots"`       // taken of the own state
	SnapshotsSent     uint64 `json:"SnapshotsSent"`
	SnapshotsReceived uint64 `json:"SnapshotsReceived"`
	Compactions       uint64 `json:"Compactions"`   // the log's start moved forward
	ConfigChanges     uint64 `json:"ConfigChanges"` // changes of members applied
	Records           uint64 `json:"Records"`
	Bytes             uint64 `json:"Bytes"`        // committed while leading: records, and bytes of record batches
	FetchedBytes      uint64 `json:"FetchedBytes"` // handed out to consumers
}

// Plus adds two counts.
func (c Counts) Plus(d Counts) Counts {
	return Counts{
		c.Commits + d.Commits, c.Won + d.Won, c.Lost + d.Lost, c.AppendsSent + d.AppendsSent, c.AppendsReceived + d.AppendsReceived,
		c.AppendsRejected + d.AppendsRejected, c.Snapshots + d.Snapshots, c.SnapshotsSent + d.SnapshotsSent,
		c.SnapshotsReceived + d.SnapshotsReceived, c.Compactions + d.Compactions, c.ConfigChanges + d.ConfigChanges,
		c.Records + d.Records, c.Bytes + d.Bytes, c.FetchedBytes + d.FetchedBytes,
	}
}

// Total is what a replica counted in all, known once it has stopped. It outlives the replica: sums
// over replicas must not go back. Safe for any goroutine.
type Total struct{ counts atomic.Pointer[Counts] }

// End sets it.
func (t *Total) End(c Counts) { t.counts.Store(&c) }

// Read returns nil while the replica runs.
func (t *Total) Read() *Counts { return t.counts.Load() }

// CountRead implements committed.Counter.
func (m *Meters) CountRead(inMemory bool) {
	switch {
	case m == nil:
	case inMemory:
		m.TailReads.Add(1)
	default:
		m.StoreReads.Add(1)
	}
}
