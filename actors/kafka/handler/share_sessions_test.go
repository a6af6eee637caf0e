package handler

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// memberRecorder tracks the members that have a session.
type memberRecorder struct {
	noopShares
	members []string
}

func (r *memberRecorder) AddMember(_, member string) { r.members = append(r.members, member) }

func (r *memberRecorder) RemoveMember(_, member string) {
	r.members = slices.DeleteFunc(r.members, func(m string) bool { return m == member })
}

// releaseRecorder records the share partitions that are no longer in any session.
type releaseRecorder struct {
	noopShares
	released []int32
}

func (r *releaseRecorder) MarkUnused(at sharestate.Key) {
	r.released = append(r.released, at.Partition)
}

// A share partition is released when the last session of its group removes it or closes.
func TestShareSessionReleasesUnusedPartitions(t *testing.T) {
	shares := &releaseRecorder{}
	s := newShareSessions(shares, func() int { return 9 }, func() int64 { return 1 << 20 }, &inflight.Counters{})
	open := func(member string, partitions ...topicIDPartition) *shareSession {
		session, err := s.create(fairshare.Tenant{}, shareMember{"g", member}, make(chan struct{}))
		if err == nil {
			_, _, err = s.updatePartitions(session, partitions, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		return session
	}
	one, two, three := topicIDPartition{partition: 1}, topicIDPartition{partition: 2}, topicIDPartition{partition: 3}
	a, b := open("a", one, two), open("b", two)
	check := func(name string, want ...int32) {
		t.Helper()
		if !slices.Equal(shares.released, want) {
			t.Errorf("%s: released %v, want %v", name, shares.released, want)
		}
		shares.released = nil
	}
	check("both sessions open")
	if _, _, err := s.updatePartitions(a, []topicIDPartition{three}, []topicIDPartition{one, two}); err != nil {
		t.Fatal(err)
	}
	check("a removes two partitions", 1)
	s.closeSession(b)
	check("b ends", 2)
	s.closeSession(a)
	if check("a ends", 3); len(s.refCounts) > 0 {
		t.Errorf("leaked reference counts: %v", s.refCounts)
	}
}

// acquireCounter counts record acquisitions.
type acquireCounter struct {
	noopShares
	acquires int
}

func (c *acquireCounter) Fetch(_ sharepartition.Target, t *sharepartition.FetchRequest) {
	c.acquires++
	t.Done(sharepartition.FetchResult{})
}

// A request from a member's previous session must not acquire records, because the new session
// would never receive them.
func TestSupersededShareFetchAcquiresNothing(t *testing.T) {
	shares, callbacks := &acquireCounter{}, 0
	s := newShareSessions(shares, func() int { return 2 }, func() int64 { return 1 << 20 }, &inflight.Counters{})
	a, request :=
		shareMember{"g", "a"}, &sharepartition.FetchRequest{Done: func(sharepartition.FetchResult) { callbacks++ }}
	open := func() <-chan struct{} {
		session, err := s.create(fairshare.Tenant{}, a, make(chan struct{}))
		if err != nil {
			t.Fatal(err)
		}
		_, superseded, err := s.updatePartitions(session, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return superseded
	}
	before := open()
	s.acquireIfCurrent(before, sharepartition.Target{}, request)
	now := open()
	if s.acquireIfCurrent(before, sharepartition.Target{}, request); shares.acquires != 1 || callbacks != 2 {
		t.Errorf("got %d acquisitions and %d callbacks, want 1 and 2", shares.acquires, callbacks)
	}
	if s.acquireIfCurrent(now, sharepartition.Target{}, request); shares.acquires != 2 || callbacks != 3 {
		t.Errorf("new session: got %d acquisitions and %d callbacks, want 2 and 3", shares.acquires, callbacks)
	}
}

// At the limit, sessions are evicted from the connection with the highest usage, so that no
// connection can monopolize the cache.
func TestShareSessionEvictionIsFair(t *testing.T) {
	for name, bounds := range map[string]struct{ sessions, partitions int }{
		"sessions": {4, 1000}, "partitions": {1000, 4},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShareSessions(noopShares{}, func() int { return bounds.sessions },
				func() int64 { return int64(bounds.partitions) * partitionBytes }, &inflight.Counters{})
			greedy, modest, third := make(chan struct{}), make(chan struct{}), make(chan struct{})
			open := func(member string, by chan struct{}) error {
				session, err := s.create(fairshare.Tenant{}, shareMember{"g", member}, by)
				if err == nil {
					_, _, err = s.updatePartitions(session, []topicIDPartition{{partition: 1}}, nil)
				}
				if err != nil {
					return err.Kafka
				}
				return nil
			}
			for i, step := range []struct {
				member string
				by     chan struct{}
				want   error
			}{
				{"a", greedy, nil}, {"b", greedy, nil}, {"c", greedy, nil}, {"d", greedy, nil},
				{"e", greedy, kerr.ShareSessionLimitReached},
				{"f", modest, nil}, {"g", modest, nil}, {"h", modest, kerr.ShareSessionLimitReached},
				{"i", third, nil}, {"j", third, kerr.ShareSessionLimitReached},
			} {
				if err := open(step.member, step.by); err != step.want {
					t.Errorf("%d: %s: %v, want %v", i, step.member, err, step.want)
				}
			}
			counts := make(map[<-chan struct{}]int)
			for _, session := range s.byMember {
				counts[session.owner]++
			}
			if counts[greedy]+counts[modest] != 3 || counts[third] != 1 {
				t.Errorf("unfair session counts per connection: %d, %d and %d",
					counts[greedy], counts[modest], counts[third])
			}
		})
	}
}

// Each member has one session, which is bound to its connection. The count and memory limits are
// enforced, and closing a session releases its resources.
func TestShareSessions(t *testing.T) {
	recorder, counters := &memberRecorder{}, &inflight.Counters{}
	s := newShareSessions(recorder, func() int { return 2 }, func() int64 { return 3 * partitionBytes }, counters)
	connection, other := make(chan struct{}), make(chan struct{})
	a, b := shareMember{"g", "a"}, shareMember{"g", "b"}
	check := func(name string, err *protocol.Error, want *kerr.Error) {
		t.Helper()
		if err == nil && want != nil || err != nil && err.Kafka != want {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
	_, err := s.resume(a, 1, connection)
	check("resume unknown session", err, kerr.ShareSessionNotFound)
	old, err := s.create(fairshare.Tenant{}, a, connection)
	check("create session for a", err, nil)
	_, err = s.resume(a, 1, connection)
	check("resume", err, nil)
	_, err = s.resume(a, 1, connection)
	check("repeated epoch", err, kerr.InvalidShareSessionEpoch)
	_, err = s.resume(a, 2, other)
	check("resume on another connection", err, kerr.ShareSessionNotFound)
	_, waits, err := s.updatePartitions(old, nil, nil)
	check("a waits", err, nil)
	session, err := s.create(fairshare.Tenant{}, a, other)
	if check("replace session", err, nil); !isClosed(waits) {
		t.Error("replacing the session did not cancel its waiting fetch")
	}
	_, _, err = s.updatePartitions(old, nil, nil)
	check("update replaced session", err, kerr.ShareSessionNotFound)
	_, err = s.create(fairshare.Tenant{}, b, other)
	check("create session for b", err, nil)
	_, err = s.create(fairshare.Tenant{}, shareMember{"h", "a"}, other)
	check("exceed session limit", err, kerr.ShareSessionLimitReached)

	one, two, three, four := topicIDPartition{partition: 1}, topicIDPartition{partition: 2},
		topicIDPartition{partition: 3}, topicIDPartition{partition: 4}
	partitions, _, err := s.updatePartitions(session, []topicIDPartition{one, two, one, three}, nil)
	if check("add three partitions", err, nil); !slices.Equal(partitions, []topicIDPartition{two, three, one}) {
		t.Errorf("got partitions %v, want 2, 3, 1", partitions)
	}
	partitions, _, err = s.updatePartitions(session, []topicIDPartition{two, four}, []topicIDPartition{one})
	if check("replace one partition", err, nil); !slices.Equal(partitions, []topicIDPartition{three, four, two}) {
		t.Errorf("got partitions %v, want 3, 4, 2", partitions)
	}
	_, _, err = s.updatePartitions(session, []topicIDPartition{one}, nil)
	check("exceed memory limit", err, kerr.ShareSessionLimitReached)
	if !slices.Equal(recorder.members, []string{"b"}) {
		t.Errorf("got members %v, want [b]", recorder.members)
	}
	s.closeSession(s.byMember[b])
	if left := counters.Read(); len(recorder.members) > 0 || left["sessions"] != 0 || left["session_bytes"] != 0 {
		t.Errorf("after closing all sessions: leaked members %v or counters %v", recorder.members, left)
	}
}
