package latency

import "time"

// Recorder holds a node's produce latency histograms, in nanoseconds. The stages, in brackets, are:
//
//	frame read [check] sent to actor [queue] batch starts [stage] submitted to peers and writer
//	[wait] transaction starts [sync] locally durable [replicate] committed
//	[apply] actor responds [response] written to socket
//
// Queue, Stage, Replicate and Apply cover leaders only. Wait and Sync also cover follower writes. A
// Recorder is safe for concurrent use. A nil Recorder disables recording.
type Recorder struct {
	Check Histogram // batch validation and dispatch, per produce request
	// Queue is the time spent in the replica mailbox, per partition of a request.
	Queue Histogram
	// Stage is the time from the start of a mailbox batch until its entries are submitted to the
	// peer connections and the group commit writer, per proposal. A proposal may contain many
	// requests.
	Stage Histogram
	// Wait is the time a write is queued in the group commit writer before its transaction starts.
	Wait Histogram
	Sync Histogram // transaction and fsync, per group commit
	// Replicate is the time from local durability to quorum commit, per proposal.
	Replicate Histogram
	// Apply is the time from the start of the mailbox batch that observes the commit until the
	// waiters are notified, per proposal.
	Apply Histogram
	// Response is the time from the last partition result until the socket write, per produce
	// request.
	Response Histogram
	Request  Histogram // total time from reading a produce request to writing its response

	// TimerLateness is the delay of each round of the node health check. It measures the wait for a
	// CPU, which prolongs all stages.
	TimerLateness Histogram

	GroupWrites   Histogram // writes merged into one transaction
	GroupBytes    Histogram // bytes of entry data in one transaction
	ProposalBytes Histogram // bytes of entry data in one proposal
}

// Snapshot holds the contents of a Recorder's histograms, keyed by name.
type Snapshot map[string]Counts

// Read returns a snapshot of all histograms. It is empty if the receiver is nil.
func (r *Recorder) Read() Snapshot {
	if r == nil {
		return Snapshot{}
	}
	return Snapshot{
		"check":          r.Check.Read(),
		"queue":          r.Queue.Read(),
		"stage":          r.Stage.Read(),
		"wait":           r.Wait.Read(),
		"sync":           r.Sync.Read(),
		"replicate":      r.Replicate.Read(),
		"apply":          r.Apply.Read(),
		"response":       r.Response.Read(),
		"request":        r.Request.Read(),
		"group_writes":   r.GroupWrites.Read(),
		"group_bytes":    r.GroupBytes.Read(),
		"proposal_bytes": r.ProposalBytes.Read(),
		"timer_lateness": r.TimerLateness.Read(),
	}
}

// Since returns the samples recorded after an earlier snapshot of the same Recorder.
func (s Snapshot) Since(before Snapshot) Snapshot {
	out := make(Snapshot, len(s))
	for name, c := range s {
		out[name] = c.Since(before[name])
	}
	return out
}

// Plus returns the sum of two snapshots.
func (s Snapshot) Plus(other Snapshot) Snapshot {
	out := make(Snapshot, len(s))
	for name, c := range s {
		out[name] = c
	}
	for name, c := range other {
		out[name] = out[name].Plus(c)
	}
	return out
}

var processStart = time.Now()

// Timestamp is a reading of the process's monotonic clock, in nanoseconds. Zero means unset.
type Timestamp int64

// Now returns the current timestamp, which is never zero.
func Now() Timestamp { return Timestamp(time.Since(processStart)) + 1 }

// NanosUntil returns the nanoseconds from t to later.
func (t Timestamp) NanosUntil(later Timestamp) int64 { return int64(later - t) }

// Time converts t to wall-clock time, ignoring clock adjustments since the process started.
func (t Timestamp) Time() time.Time { return processStart.Add(time.Duration(t - 1)) }
