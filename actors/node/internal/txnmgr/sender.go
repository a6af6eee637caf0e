package txnmgr

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	mostMarkers = 2000 // in one question
	mostAsks    = 8    // questions under way in one lane
	// markersWithin is how long a node may take to answer one. What it may still write then is sent
	// again.
	markersWithin = 30 * time.Second
	// markerAgain is how soon a marker is sent again, at first; every time twice as late, up to
	// markerLatest.
	markerAgain  = 10 * time.Millisecond
	markerLatest = time.Second
)

// ending is a transaction whose partitions are told.
type ending struct {
	*txn.Ending
	by    *metadata.Partition // of __transaction_state
	epoch int32               // in which that decided
	left  int                 // markers that are not committed, by sender.mu
	// told is what the core is told once they are: a core that was loaded since, in the same epoch,
	// has one of its own. By sender.mu
	told *txn.Ending
}

// same reports whether another core handed out the same ending.
func (e *ending) same(o *ending) bool {
	return o != nil && e.epoch == o.epoch && e.ProducerID == o.ProducerID && e.ProducerEpoch == o.ProducerEpoch && e.Decided == o.Decided
}

// place is a partition of a transaction, marker one that is to learn of its end.
type (
	place struct {
		of        *ending
		topic     string
		partition int32
	}
	marker struct {
		place
		pause time.Duration // before it is sent again
	}
)

// lane is what goes one way: what is for one node, and has been sent about as often. A marker that
// takes long is waited for longer each time, else one whose majority is far away would never be
// seen committed. On a way of its own it holds back none that is new.
type (
	lane struct {
		waiting []marker
		asks    int
	}
	way struct {
		node  metadata.NodeID
		pause time.Duration // of its markers
	}
)

// sender has markers written, on all nodes.
type sender struct {
	here    *nodectx.Node
	leaders Leaderships
	write   func(ctx context.Context, at metadata.NodeID, endings []txnmarker.Request) ([]txnmarker.Failure, error)
	// refresh returns when this node's image is as new as the metadata was when it was called.
	refresh func(context.Context) error
	// ours reports whether this node still coordinates a transaction. If not, another one sends its
	// markers.
	ours func(*ending) bool
	over func(*ending) // all partitions know
	// linger is the maximum time that new markers are delayed to batch them with the markers of other
	// transactions (transaction.marker.linger.ms). Zero sends them immediately.
	linger time.Duration

	mu     sync.Mutex
	ends   map[string]*ending // those under way, by transactional id
	lanes  map[way]*lane
	unsent int64 // markers that are not committed

	lingering []marker // delayed by linger; if non-empty, one call of release is scheduled
}

// end has all partitions of a transaction learn of its end. They are told once: of two that are
// told the same by version 1 of transactions, the later could end the next transaction.
func (s *sender) end(e *ending) {
	if s.joins(e) {
		return
	}
	var all []marker
	for _, t := range e.Topics {
		for _, p := range t.Partitions {
			all = append(all, marker{place{e, t.Name, p}, markerAgain})
		}
	}
	if len(all) == 0 {
		s.over(e)
		return
	}
	if lingers := s.begin(e, all); !lingers {
		s.send(all)
	}
}

// begin notes that the markers of an ending are under way, and keeps them if they are to linger.
func (s *sender) begin(e *ending, all []marker) (lingers bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.left, e.told, s.ends[e.TransactionalID] = len(all), e.Ending, e
	s.unsent += int64(len(all))
	if s.linger == 0 {
		return false
	}
	if len(s.lingering) == 0 {
		s.here.After(s.linger, s.release)
	}
	s.lingering = append(s.lingering, all...)
	return true
}

// release sends the markers that linger.
func (s *sender) release() {
	s.mu.Lock()
	all := s.lingering
	s.lingering = nil
	s.mu.Unlock()
	s.send(all)
}

// joins reports whether the markers of an ending are under way already. Its core is told of them.
func (s *sender) joins(e *ending) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	under := s.ends[e.TransactionalID]
	if !e.same(under) {
		return false
	}
	under.told = e.Ending
	return true
}

// send brings markers on their way to whoever leads their partitions.
func (s *sender) send(all []marker) {
	image := s.here.Image()
	to := make(map[way][]marker)
	var later, missing []marker
	for _, m := range all {
		p := image.Partition(m.topic, m.partition)
		if !s.ours(m.of) {
			s.forget(m.of)
		} else if m.of.RaftGroup != 0 && uint64(image.NextRaftGroup) <= m.of.RaftGroup {
			later = append(later, m) // the name may be that of a deleted topic, which would take the marker
		} else if p == nil {
			missing = append(missing, m)
		} else if l := s.leaders.LeaderOf(p.RaftGroup); l.Known {
			w := way{l.Node, m.pause}
			to[w] = append(to[w], m)
		} else {
			later = append(later, m)
		}
	}
	for _, w := range slices.SortedFunc(maps.Keys(to), way.compare) {
		s.queue(w, to[w])
	}
	s.again(later)
	if len(missing) > 0 {
		s.here.StartTask(func() { s.missed(missing) })
	}
}

// forget gives up a marker that another coordinator sends.
func (s *sender) forget(e *ending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsent--
	s.done(e)
}

// done forgets an ending that is not under way any more.
func (s *sender) done(e *ending) {
	if s.ends[e.TransactionalID] == e {
		delete(s.ends, e.TransactionalID)
	}
}

// again sends markers after a pause, each after its own.
func (s *sender) again(all []marker) {
	after := make(map[time.Duration][]marker)
	for _, m := range all {
		pause := m.pause
		m.pause = min(2*m.pause, markerLatest)
		after[pause] = append(after[pause], m)
	}
	for _, pause := range slices.Sorted(maps.Keys(after)) {
		s.here.After(pause, func() { s.send(after[pause]) })
	}
}

// missed finds out whether partitions are gone that the image does not have: it may be older than
// they are.
func (s *sender) missed(all []marker) {
	ctx, cancel := s.here.Timeout(s.here.Context, markersWithin)
	defer cancel()
	if err := s.refresh(ctx); err != nil {
		s.again(all)
		return
	}
	var there []marker
	for _, m := range all {
		if s.here.Image().Partition(m.topic, m.partition) == nil {
			s.committed(m.place)
		} else {
			there = append(there, m)
		}
	}
	s.send(there)
}

// committed notes that a partition knows of the end of a transaction.
func (s *sender) committed(m place) {
	s.mu.Lock()
	m.of.left--
	s.unsent--
	over := m.of.left == 0
	told := &ending{Ending: m.of.told, by: m.of.by, epoch: m.of.epoch}
	if over {
		s.done(m.of)
	}
	s.mu.Unlock()
	if over {
		s.over(told)
	}
}

func (w way) compare(v way) int {
	return cmp.Or(cmp.Compare(w.node, v.node), cmp.Compare(w.pause, v.pause))
}

// queue has markers go their way as soon as not too many questions are under way on it.
func (s *sender) queue(w way, all []marker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lanes[w]
	if l == nil {
		l = &lane{}
		s.lanes[w] = l
	}
	l.waiting = append(l.waiting, all...)
	if l.asks < mostAsks && s.here.StartTask(func() { s.work(w, l) }) {
		l.asks++
	}
}

// work asks a node until nothing waits on its way there.
func (s *sender) work(w way, l *lane) {
	for {
		s.mu.Lock()
		n := min(len(l.waiting), mostMarkers)
		all := l.waiting[:n:n]
		if l.waiting = l.waiting[n:]; n == 0 {
			l.asks--
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()
		s.ask(w.node, all)
	}
}

// ask has a node write markers, and sends those again that it did not.
func (s *sender) ask(node metadata.NodeID, all []marker) {
	ctx, cancel := s.here.Timeout(s.here.Context, markersWithin)
	defer cancel()
	endings, of := request(all)
	failures, err := s.write(ctx, node, endings)
	if err != nil {
		s.here.Log.Debug("markers of transactions could not be sent; they are sent again", "node", node, "markers", len(all), "error", err)
		s.unanswered(all)
		return
	}
	failed := make(map[place]bool)
	for _, f := range failures {
		if f.RequestIndex < 0 || f.RequestIndex >= len(of) {
			continue
		}
		m := place{of[f.RequestIndex], f.Topic, f.Partition}
		if final(f.Code) {
			s.here.Log.Info("a partition knows a later epoch than that of a marker", "partition", f.Partition, "topic", f.Topic,
				"transactional_id", m.of.TransactionalID, "producer", m.of.ProducerID, "epoch", m.of.ProducerEpoch, "says", f.Message)
			continue
		}
		failed[m] = true
	}
	var again []marker
	for _, m := range all {
		if failed[m.place] {
			again = append(again, m)
		} else {
			s.committed(m.place)
		}
	}
	s.again(again)
}

// unanswered sends markers again that may have been written, or may be still. By version 1 of
// transactions one that comes late would end the next transaction: those wait until nothing can be
// left of a link that broke.
func (s *sender) unanswered(all []marker) {
	var sure, late []marker
	for _, m := range all {
		if m.of.Version >= 2 {
			sure = append(sure, m)
			continue
		}
		m.pause = markerLatest
		late = append(late, m)
	}
	s.again(sure)
	s.again(late)
}

// final reports whether the transaction is not open on a partition, by what it says. Who is
// told of a later coordinator is deposed, and cannot write that the transaction is over: only
// coordinators raise that epoch (batch.Marker.After).
func final(code int16) bool {
	return code == kerr.InvalidProducerEpoch.Code || code == kerr.TransactionCoordinatorFenced.Code
}

// request is what a node is asked for markers, and which transaction each part of it is about.
func request(all []marker) (endings []txnmarker.Request, of []*ending) {
	at := make(map[*ending]int)
	for _, m := range all {
		i, known := at[m.of]
		if !known {
			i = len(endings)
			at[m.of] = i
			of = append(of, m.of)
			endings = append(endings, txnmarker.Request{
				Marker:  batch.Marker{ProducerID: m.of.ProducerID, ProducerEpoch: m.of.ProducerEpoch, CoordinatorEpoch: m.of.epoch, Commit: m.of.Commit},
				Version: int8(m.of.Version), TimeoutMillis: (txnmarker.MinTimeout + m.pause).Milliseconds(),
			})
		}
		topics := endings[i].Topics
		if n := len(topics); n > 0 && topics[n-1].Name == m.topic {
			topics[n-1].Partitions = append(topics[n-1].Partitions, m.partition)
			continue
		}
		endings[i].Topics = append(topics, txnmarker.Topic{Name: m.topic, Partitions: []int32{m.partition}})
	}
	return endings, of
}
