package handler

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharestate"
)

// doorman notes who comes and goes.
type doorman struct {
	unshared
	here []string
}

func (d *doorman) Admit(_, member string) { d.here = append(d.here, member) }

func (d *doorman) Leave(_, member string) {
	d.here = slices.DeleteFunc(d.here, func(m string) bool { return m == member })
}

// warden notes which partitions nobody reads any more.
type warden struct {
	unshared
	unread []int32
}

func (w *warden) Unread(at sharestate.Key) { w.unread = append(w.unread, at.Partition) }

// What a session forgets, or has at its end, is held ready no longer, unless another one of its
// group has it.
func TestWhatNoSessionReadsIsUnread(t *testing.T) {
	shares := &warden{}
	s := newShareSessions(shares, func() int { return 9 }, func() int64 { return 1 << 20 }, &inflight.Counters{})
	open := func(member string, reads ...topicIDPartition) *shareSession {
		session, err := s.create(shareMember{"g", member}, make(chan struct{}))
		if err == nil {
			_, _, err = s.updatePartitions(session, reads, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		return session
	}
	one, two, three := topicIDPartition{partition: 1}, topicIDPartition{partition: 2}, topicIDPartition{partition: 3}
	a, b := open("a", one, two), open("b", two)
	is := func(what string, want ...int32) {
		t.Helper()
		if !slices.Equal(shares.unread, want) {
			t.Errorf("%s: nobody reads %v, want %v", what, shares.unread, want)
		}
		shares.unread = nil
	}
	is("both read")
	if _, _, err := s.updatePartitions(a, []topicIDPartition{three}, []topicIDPartition{one, two}); err != nil {
		t.Fatal(err)
	}
	is("a forgets two", 1)
	s.closeSession(b)
	is("b ends", 2)
	s.closeSession(a)
	if is("a ends", 3); len(s.refCounts) > 0 {
		t.Errorf("%v are counted", s.refCounts)
	}
}

// counter counts who asks for records.
type counter struct {
	unshared
	takes int
}

func (c *counter) Take(_ sharepartition.Place, t *sharepartition.Take) {
	c.takes++
	t.Done(sharepartition.Taken{})
}

// A member that comes back has a new session, in which it does not learn of what a request from
// before still takes: that request takes nothing more.
func TestARequestFromBeforeTakesNothing(t *testing.T) {
	shares, told := &counter{}, 0
	s := newShareSessions(shares, func() int { return 2 }, func() int64 { return 1 << 20 }, &inflight.Counters{})
	a, request := shareMember{"g", "a"}, &sharepartition.Take{Done: func(sharepartition.Taken) { told++ }}
	open := func() <-chan struct{} {
		session, err := s.create(a, make(chan struct{}))
		if err != nil {
			t.Fatal(err)
		}
		_, advanced, err := s.updatePartitions(session, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		return advanced
	}
	before := open()
	s.acquireIfCurrent(before, sharepartition.Place{}, request)
	now := open()
	if s.acquireIfCurrent(before, sharepartition.Place{}, request); shares.takes != 1 || told != 2 {
		t.Errorf("%d times were records taken, %d answers came", shares.takes, told)
	}
	if s.acquireIfCurrent(now, sharepartition.Place{}, request); shares.takes != 2 || told != 3 {
		t.Errorf("the new session: %d times were records taken, %d answers came", shares.takes, told)
	}
}

// Whoever opens one session after another has others' no more than it has of its own: when there is
// no room, it is the one that loses some.
func TestNobodyTakesAllShareSessions(t *testing.T) {
	for what, bounds := range map[string]struct{ sessions, partitions int }{"sessions": {4, 1000}, "partitions": {1000, 4}} {
		t.Run(what, func(t *testing.T) {
			s := newShareSessions(unshared{}, func() int { return bounds.sessions }, func() int64 { return int64(bounds.partitions) * partitionBytes }, &inflight.Counters{})
			greedy, modest, third := make(chan struct{}), make(chan struct{}), make(chan struct{})
			open := func(member string, by chan struct{}) error {
				session, err := s.create(shareMember{"g", member}, by)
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
				{"a", greedy, nil}, {"b", greedy, nil}, {"c", greedy, nil}, {"d", greedy, nil}, {"e", greedy, kerr.ShareSessionLimitReached},
				{"f", modest, nil}, {"g", modest, nil}, {"h", modest, kerr.ShareSessionLimitReached},
				{"i", third, nil}, {"j", third, kerr.ShareSessionLimitReached},
			} {
				if err := open(step.member, step.by); err != step.want {
					t.Errorf("%d: %s: %v, want %v", i, step.member, err, step.want)
				}
			}
			has := make(map[<-chan struct{}]int)
			for _, session := range s.byMember {
				has[session.owner]++
			}
			if has[greedy]+has[modest] != 3 || has[third] != 1 {
				t.Errorf("the connections have %d, %d and %d", has[greedy], has[modest], has[third])
			}
		})
	}
}

// A member has one session, which goes on from request to request on its connection; there are no
// more of them than there is room for, and what they took is given back.
func TestShareSessions(t *testing.T) {
	door, counters := &doorman{}, &inflight.Counters{}
	s := newShareSessions(door, func() int { return 2 }, func() int64 { return 3 * partitionBytes }, counters)
	connection, other := make(chan struct{}), make(chan struct{})
	a, b := shareMember{"g", "a"}, shareMember{"g", "b"}
	is := func(what string, err *protocol.Error, want *kerr.Error) {
		t.Helper()
		if err == nil && want != nil || err != nil && err.Kafka != want {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	_, err := s.resume(a, 1, connection)
	is("nobody began it", err, kerr.ShareSessionNotFound)
	old, err := s.create(a, connection)
	is("a begins", err, nil)
	_, err = s.resume(a, 1, connection)
	is("a goes on", err, nil)
	_, err = s.resume(a, 1, connection)
	is("a says the same again", err, kerr.InvalidShareSessionEpoch)
	_, err = s.resume(a, 2, other)
	is("a comes by another connection", err, kerr.ShareSessionNotFound)
	_, waits, err := s.updatePartitions(old, nil, nil)
	is("a waits", err, nil)
	session, err := s.create(a, other)
	if is("a begins anew there", err, nil); !isClosed(waits) {
		t.Error("a request in the session before waits on, for records that the new one is to have")
	}
	_, _, err = s.updatePartitions(old, nil, nil)
	is("the session before", err, kerr.ShareSessionNotFound)
	_, err = s.create(b, other)
	is("b begins", err, nil)
	_, err = s.create(shareMember{"h", "a"}, other)
	is("there is no room for a third one", err, kerr.ShareSessionLimitReached)

	one, two, three, four := topicIDPartition{partition: 1}, topicIDPartition{partition: 2}, topicIDPartition{partition: 3}, topicIDPartition{partition: 4}
	reads, _, err := s.updatePartitions(session, []topicIDPartition{one, two, one, three}, nil)
	if is("a reads three", err, nil); !slices.Equal(reads, []topicIDPartition{two, three, one}) {
		t.Errorf("a reads %v", reads)
	}
	reads, _, err = s.updatePartitions(session, []topicIDPartition{two, four}, []topicIDPartition{one})
	if is("one goes, one comes", err, nil); !slices.Equal(reads, []topicIDPartition{three, four, two}) {
		t.Errorf("a reads %v", reads)
	}
	_, _, err = s.updatePartitions(session, []topicIDPartition{one}, nil)
	is("there is no memory for a fourth one", err, kerr.ShareSessionLimitReached)
	if !slices.Equal(door.here, []string{"b"}) {
		t.Errorf("%v are here", door.here)
	}
	s.closeSession(s.byMember[b])
	if left := counters.Read(); len(door.here) > 0 || left["sessions"] != 0 || left["session_bytes"] != 0 {
		t.Errorf("%v are here, %v is taken", door.here, left)
	}
}
