package raft

import (
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage/invariants"
)

// assertStreams asserts the invariants of the append streams at the end of a Ready. It does not
// read the log, which would change the cache.
func (r *Replica) assertStreams() {
	if !invariants.Enabled() || len(r.streams.all) == 0 {
		return
	}
	if r.role != Leader {
		invariants.Failf("replica %d has append streams in role %v", r.id, r.role)
	}

	for i := range r.streams.all {
		s := &r.streams.all[i]
		if s.to == r.id || (i > 0 && s.to <= r.streams.all[i-1].to) {
			invariants.Failf("append stream %d of replica %d has the unexpected follower %d", i, r.id, s.to)
		}
		s.assertState(r.last)
	}
}

// assertState asserts the relations between a stream's fields. last is the leader's last index.
func (s *appendStream) assertState(last uint64) {
	p := &s.progress

	// The follower determines Match, which exceeds the log if the leader's disk was rolled back. An
	// offer then moves the sent position back into the log.
	isAhead := p.Match > last
	switch {
	case (s.sent.Index < p.Match && !isAhead) || s.sent.Index > max(last, p.Match):
		invariants.Failf("append stream to %d has sent index %d, want %d to %d", s.to, s.sent.Index, p.Match, last)
	case s.offerID != 0 && p.State != tracker.StateSnapshot:
		invariants.Failf("append stream to %d has an offer in %s", s.to, p.State)
	case s.probed != 0 && p.State != tracker.StateProbe:
		invariants.Failf("append stream to %d has a probe in %s", s.to, p.State)
	case s.backlogInflight != nil && !s.hasUnacknowledged():
		invariants.Failf("append stream to %d has appends in flight, but index %d is acknowledged", s.to, p.Match)
	}
}

// assertUnsent asserts that entries directly follow index previous, and that the stream has sent
// none of them since it was last rewound.
func (s *appendStream) assertUnsent(previous uint64, entries []*raftpb.Entry) {
	if !invariants.Enabled() {
		return
	}

	first, last := entries[0].GetIndex(), entries[len(entries)-1].GetIndex()
	isContiguous := first == previous+1 && last == previous+uint64(len(entries))
	if !isContiguous || first <= s.sent.Index {
		invariants.Failf("append stream to %d sends %d entries from %d to %d after index %d, but has sent index %d",
			s.to, len(entries), first, last, previous, s.sent.Index)
	}
}
