package handler

import (
	"cmp"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharestate"
)

// shareSessions remember from where members of share groups take records, so that they need only
// say what changes (KIP-932). A session ends with its member's word or its connection; then others
// get what the member has not reported on. Their number and their memory are bounded.
type shareSessions struct {
	shares Shares
	most   func() int // sessions
	limit  func() int64
	books  *inflight.Counters

	mu      sync.Mutex
	by      map[sharer]*shareSession
	readers map[sharestate.Key]int // sessions that have a partition, of one group
	bytes   int64
}

// newShareSessions makes room for sessions, of which there are none yet.
func newShareSessions(shares Shares, most func() int, limit func() int64, counters *inflight.Counters) *shareSessions {
	return &shareSessions{shares: shares, most: most, limit: limit, books: counters, by: make(map[sharer]*shareSession), readers: make(map[sharestate.Key]int)}
}

// sharer is a member of a share group.
type sharer struct{ group, member string }

func (s sharer) compare(o sharer) int {
	return cmp.Or(cmp.Compare(s.group, o.group), cmp.Compare(s.member, o.member))
}

// sharedPartition is a partition in a session.
type sharedPartition struct {
	topic     [16]byte
	partition int32
}

// shareSession is one member's. All but the member is guarded by the mutex of shareSessions.
type shareSession struct {
	sharer
	epoch    int32         // of the next request
	advanced chan struct{} // closed by the next request, and at the end: who waits for records ends
	reads    []sharedPartition
	owner    <-chan struct{} // the end of its connection
}

// The epochs by which a member begins a session, and ends it.
const (
	newShareSession  = 0
	lastShareSession = -1
)

// begin makes a session. One that the member has already ends.
func (s *shareSessions) begin(who sharer, by <-chan struct{}) (*shareSession, *protocol.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drop(s.by[who])
	one, fits := func(*shareSession) int { return 1 }, func() bool { return len(s.by) < s.most() }
	if isClosed(by) || !s.makeRoom(by, 1, one, fits) {
		return nil, protocol.Errorf(kerr.ShareSessionLimitReached, "this node has %d share sessions, which is the most", len(s.by))
	}
	session := &shareSession{sharer: who, epoch: 1, advanced: make(chan struct{}), owner: by}
	s.by[who] = session
	s.books.Acquire(inflight.Sessions, 1)
	s.shares.Admit(who.group, who.member)
	return session, nil
}

// resume goes on with a session at an epoch; lastShareSession goes on with any.
func (s *shareSessions) resume(who sharer, epoch int32, by <-chan struct{}) (*shareSession, *protocol.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	session := s.by[who]
	switch {
	case session == nil || session.owner != by:
		return nil, protocol.Errorf(kerr.ShareSessionNotFound, "member %s of share group %s has no session on this connection", who.member, who.group)
	case epoch != lastShareSession && epoch != session.epoch:
		return nil, protocol.Errorf(kerr.InvalidShareSessionEpoch, "the share session is at epoch %d, the request at %d", session.epoch, epoch)
	}
	if session.epoch++; session.epoch < 0 {
		session.epoch = 1
	}
	close(session.advanced)
	session.advanced = make(chan struct{})
	return session, nil
}

// change adds partitions to a session, and takes others from it. It returns what the session reads
// then, with the partitions first that were last before: each has its turn.
func (s *shareSessions) change(session *shareSession, more, less []sharedPartition) (reads []sharedPartition, advanced <-chan struct{}, _ *protocol.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by[session.sharer] != session {
		return nil, nil, protocol.Errorf(kerr.ShareSessionNotFound, "the share session has ended")
	}
	all := make(map[sharedPartition]bool, len(session.reads)+len(more))
	next := session.reads[:0:0]
	for _, p := range less {
		all[p] = true
	}
	for _, p := range slices.Concat(session.reads, more) {
		if !all[p] {
			all[p], next = true, append(next, p)
		}
	}
	if len(next) > 1 {
		next = append(next[1:], next[0])
	}
	grows := int64(len(next)-len(session.reads)) * partitionBytes
	partitions, fits := func(of *shareSession) int { return len(of.reads) }, func() bool { return s.bytes+grows <= s.limit() }
	if grows > 0 && !s.makeRoom(session.owner, len(next)-len(session.reads), partitions, fits) {
		s.drop(session)
		return nil, nil, protocol.Errorf(kerr.ShareSessionLimitReached, "there is no memory for a share session with %d partitions", len(next))
	}
	before := session.reads
	session.reads = next
	s.count(grows)
	if len(more)+len(less) > 0 {
		s.read(session.group, next, 1)
		s.read(session.group, before, -1)
	}
	return slices.Clone(next), session.advanced, nil
}

// take asks for records for a request. If its member has asked anew since, or is gone, there are
// none: who comes back under the same name would not know that it has them.
func (s *shareSessions) take(advanced <-chan struct{}, at sharepartition.Place, t *sharepartition.Take) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isClosed(advanced) {
		t.Done(sharepartition.Taken{})
		return
	}
	s.shares.Take(at, t)
}

// await has wake called when there may be something new for a request, unless its member has asked
// anew since: it may have forgotten the partition.
func (s *shareSessions) await(advanced <-chan struct{}, at sharepartition.Place, member string, wake func()) (cancel func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if isClosed(advanced) {
		return func() {}
	}
	return s.shares.Watch(at, member, wake)
}

// read counts a session of a group more, or less, that has some partitions. Those that none has are
// not held ready any more. The caller holds mu.
func (s *shareSessions) read(group string, all []sharedPartition, by int) {
	for _, p := range all {
		at := sharestate.Key{Group: group, Topic: p.topic, Partition: p.partition}
		if s.readers[at] += by; s.readers[at] == 0 {
			delete(s.readers, at)
			s.shares.Unread(at)
		}
	}
}

func (s *shareSessions) count(bytes int64) {
	s.bytes += bytes
	s.books.Acquire(inflight.SessionBytes, bytes)
}

// makeRoom makes some for a connection that wants more, until that fits: sessions end of the
// connection that has most, by what each of them takes. It reports false if that would then be the
// one that wants more, which may not displace others. The caller holds mu.
func (s *shareSessions) makeRoom(by <-chan struct{}, more int, takes func(*shareSession) int, fits func() bool) bool {
	has := make(map[<-chan struct{}]int)
	for !fits() {
		clear(has)
		for _, session := range s.by {
			has[session.owner] += takes(session)
		}
		var last *shareSession
		for _, session := range s.by {
			if last == nil || cmp.Or(has[session.owner]-has[last.owner], takes(session)-takes(last), session.compare(last.sharer)) > 0 {
				last = session
			}
		}
		if last == nil || has[last.owner] <= has[by]+more {
			return false
		}
		s.drop(last)
	}
	return true
}

// end ends a session, if it has not ended.
func (s *shareSessions) end(session *shareSession) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by[session.sharer] == session {
		s.drop(session)
	}
}

// drop forgets a session, nil for none. Who waits for records in it would take them from the next
// session of the same member. The caller holds mu.
func (s *shareSessions) drop(session *shareSession) {
	if session == nil {
		return
	}
	delete(s.by, session.sharer)
	close(session.advanced)
	s.books.Release(inflight.Sessions, 1)
	s.count(-int64(len(session.reads)) * partitionBytes)
	s.shares.Leave(session.group, session.member)
	s.read(session.group, session.reads, -1)
}

// sharing marks connections whose end is waited for.
const sharingMark = "share sessions"

// watch has the sessions of a connection end with it. It is called on the connection's reader
// goroutine.
func (s *shareSessions) watch(c *Call) {
	if c.Connection.Values[sharingMark] != nil {
		return
	}
	c.Connection.Values[sharingMark] = true
	closed := c.Connection.Closed
	c.Go(func() {
		c.Cluster.Runtime().Wait(actors.Forever, closed)
		s.mu.Lock()
		defer s.mu.Unlock()
		var all []*shareSession
		for _, session := range s.by {
			if session.owner == closed {
				all = append(all, session)
			}
		}
		slices.SortFunc(all, func(a, b *shareSession) int { return a.compare(b.sharer) })
		for _, session := range all { // in one order, or the simulator could not repeat it
			s.drop(session)
		}
	})
}
