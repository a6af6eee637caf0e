package handler

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/internal/bufpool"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// Version notes
//
//	 4  isolation level, last stable offset
//	 5  log start offset
//	 7  fetch sessions (KIP-227)
//	 9  current leader epoch (KIP-320)
//	11  rack, preferred read replica (KIP-392)
//	12  current leader of a partition that moved
//	13  topic ids (KIP-516)
//	15  replica state instead of replica id
//	16  endpoints of current leaders (KIP-951)
//	17  replica directory id
//	18  high watermark of the replica

// fetching is a fetch on its way.
type fetching struct {
	call        *Call
	request     *kmsg.FetchRequest
	session     *fetchSession
	epoch       int32   // of the session while this is its newest fetch
	ends        *ending // when it no longer is, or there is no memory for it to wait
	partitions  int     // that it reads
	bytes       int64   // about what it takes while it waits
	incremental bool
	sessions    *fetchSessions
	// set if there was no room for the answer: closed when it is worth another try
	later  <-chan struct{}
	early  atomic.Bool // there is no memory for it to wait
	growth growth
}

// fetch answers at once if there is enough, an error, or no time to wait; else it waits on a
// goroutine of its own.
func (s *fetchSessions) fetch(c *Call) {
	f := &fetching{call: c, request: c.Body.(*kmsg.FetchRequest), sessions: s}
	if err := f.open(); err != nil {
		f.refuse(err)
		return
	}
	s.books.Acquire(inflight.Fetches, 1)
	if answer := f.try(f.request.MaxWaitMillis <= 0); answer != nil {
		f.finish(answer)
		return
	}
	f.rests()
	s.crowd.enter(f)
	c.Go(f.wait)
}

// rests lets others have the memory of the request, which may wait for as long as its client likes.
// The session has what it said.
func (f *fetching) rests() {
	r := f.request
	r.Topics, r.ForgottenTopics, r.ClusterID, r.UnknownTags, r.ReplicaState.UnknownTags = nil, nil, nil, kmsg.Tags{}, kmsg.Tags{}
	f.call.waits()
}

// open finds or makes the session that the fetch belongs to. A fetch without a session gets one
// that is not kept (id 0).
func (f *fetching) open() *protocol.Error {
	r := f.request
	if f.incremental = r.Version >= 7 && r.SessionEpoch != 0 && r.SessionEpoch != -1; f.incremental {
		return f.resume()
	}
	if r.SessionID != 0 {
		f.sessions.close(r.SessionID)
	}
	f.session = newFetchSession()
	if n := asked(r); n > f.sessions.most() {
		return protocol.Errorf(kerr.InvalidRequest, "a fetch of %d partitions is more than the %d that there is memory for", n, f.sessions.most())
	}
	f.session.update(r)
	if r.Version >= 7 && r.SessionEpoch == 0 {
		f.sessions.watch(f.call)
		f.sessions.keep(f.session, f.call.Connection.Closed)
	}
	f.belongs()
	return nil
}

// belongs notes what the fetch has of its session, whose mutex the caller holds if others know it.
func (f *fetching) belongs() {
	f.epoch, f.ends, f.partitions = f.session.epoch, f.session.ends, f.session.order.Len()
	f.bytes = int64(f.partitions)*watchBytes + f.session.bytes + int64(len(f.request.Rack))
}

// asked is how many partitions a request names.
func asked(r *kmsg.FetchRequest) (n int) {
	for _, t := range r.Topics {
		n += len(t.Partitions)
	}
	return n
}

// resume goes on with a session. One that is to become larger than there is memory for ends; its
// client begins anew.
func (f *fetching) resume() (err *protocol.Error) {
	r := f.request
	f.sessions.watch(f.call)
	if f.session, err = f.sessions.find(r.SessionID, f.call.Connection.Closed); err != nil {
		return err
	}
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	if err := f.session.advance(r.SessionEpoch); err != nil {
		return err
	}
	before, limit := f.session.bytes, f.session.additions(r)
	if !f.sessions.grow(f.session, limit) {
		return errNoSession(r.SessionID)
	}
	f.session.update(r)
	f.sessions.grow(f.session, f.session.bytes-before-limit) // what is forgotten, and named twice
	f.belongs()
	return nil
}

func (f *fetching) refuse(err *protocol.Error) {
	r := f.response()
	if f.request.Version < 7 { // has no place for an error of the whole
		f.call.Refuse(err)
		return
	}
	r.ErrorCode = err.Kafka.Code
	f.call.Answer(r)
}

// finish answers.
func (f *fetching) finish(r *protocol.Fetched) {
	f.sessions.crowd.leave(f)
	f.sessions.books.Release(inflight.Fetches, 1)
	f.call.Answer(r)
}

// gathered is what one look at the partitions brings.
type gathered struct {
	response *protocol.Fetched
	topics   map[fetchKey]int // index in response.Topics, by topic
	blocks   bufpool.Arena    // that records were read into
	room     int              // most bytes of records
	bytes    int
	cut      int // bytes that there was room for and batches did not fill, though more follow
	// a partition has something to say that does not wait: an error, or another replica to read from
	failed bool
	seen   reached
	handed []tracing.Span // of the traced batches among the records
	moved  []*fetched     // gave records: they go last next time
}

// try looks at all partitions once if that may bring enough. It returns nil if the client would
// rather wait; last says that there is no time left. Without a partition there is nothing to wait
// for: so clients end their sessions.
func (f *fetching) try(last bool) *protocol.Fetched {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	last = last || f.partitions == 0
	image := f.call.Cluster.Image()
	switch {
	case f.session.epoch != f.epoch:
		return f.superseded()
	case !last && f.vain(image):
		f.later = nil // of a look before: closed, it would wake the fetch at once
		return nil
	}
	return f.gather(image, last)
}

// gather looks at all partitions. The caller holds the session's mutex.
func (f *fetching) gather(image *metadata.Image, last bool) *protocol.Fetched {
	begin := f.call.look()
	var room int
	if f.call.isOverFetchQuota() {
		last = true // it is told at once, without records, for how long to be silent
	} else if room, f.later = f.call.pending.Room(f.call.maxFetchBytes(f.request.MaxBytes)); room == 0 && (!last || !f.early.Load() && !f.call.pending.First()) {
		return nil
	}
	g := &gathered{response: f.response(), topics: make(map[fetchKey]int), room: room, blocks: bufpool.Arena{InFlight: f.call.Cluster.InFlight()}}
	g.response.SessionID = f.session.id
	var parts []part
	for e := f.session.order.Front(); e != nil; e = e.Next() {
		parts = append(parts, f.partition(image, e.Value.(*fetched), g, last))
	}
	f.call.pending.Took(g.bytes)
	if !last && !g.failed && !g.enough(int(f.request.MinBytes)) {
		f.call.pending.Took(0)
		g.blocks.Release()
		f.growth = growth{int64(g.missing(int(f.request.MinBytes))), g.seen}
		return nil
	}
	for _, p := range parts {
		f.add(g, p)
		if n := p.records.Len(); n > 0 {
			p.ref.AddFetchedBytes(n)
		}
	}
	for _, h := range g.handed {
		h.Begin = begin
		f.call.pending.Hand(h)
	}
	for _, want := range g.moved {
		f.session.order.MoveToBack(want.element)
	}
	g.blocks.AttachToResponse(g.response, g.bytes)
	return g.response
}

// enough reports whether there is what the client waits for. Only whole batches are returned: a
// partition that has more than it may bring counts as if it had brought as much as that.
func (g *gathered) enough(least int) bool {
	least = min(least, g.room)
	return g.bytes >= least || g.bytes > 0 && g.bytes+g.cut >= least
}

// missing is how much more there has to be until there is enough, one byte at least.
func (g *gathered) missing(least int) int { return max(min(least, g.room)-g.bytes-g.cut, 1) }

// outdated answers a fetch that nobody waits for any more.
func (f *fetching) outdated() *protocol.Fetched {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	return f.superseded()
}

// superseded answers a fetch after which its session has had another one. The caller holds the
// session's mutex.
func (f *fetching) superseded() *protocol.Fetched {
	r := f.response()
	r.ErrorCode = errEpoch(f.session.epoch, f.epoch).Kafka.Code
	return r
}

// response returns an empty answer.
func (f *fetching) response() *protocol.Fetched {
	return &protocol.Fetched{FetchResponse: f.request.ResponseKind().(*kmsg.FetchResponse)}
}

// part is one partition's answer.
type part struct {
	want    *fetched
	got     kmsg.FetchResponseTopicPartition
	records protocol.Pieces
	ref     *replica.Ref // that it was read from
}

// partition reads one partition as far as the answer has room.
func (f *fetching) partition(image *metadata.Image, want *fetched, g *gathered, last bool) part {
	p := part{want: want, got: kmsg.NewFetchResponseTopicPartition()}
	out := &p.got
	out.Partition, out.PreferredReadReplica = want.key.partition, -1
	out.HighWatermark, out.LastStableOffset, out.LogStartOffset = -1, -1, -1
	t, err := f.topic(image, want.key)
	var l led
	if err == nil {
		l, err = reading(f.call.Cluster, t, want.key.partition, want.want.CurrentLeaderEpoch, f.request.Version)
	}
	if err != nil {
		g.failed = true
		out.ErrorCode = err.Kafka.Code
		f.hint(l.partition, out, g)
		return p
	}
	g.seen.add(l.view)
	out.HighWatermark, out.LastStableOffset, out.LogStartOffset = l.view.HighWatermark, l.view.LastStable, l.view.LogStart
	if near, ok := f.nearer(image, l); ok {
		g.failed, out.PreferredReadReplica = true, int32(near)
		return p
	}
	if l.view.Role != replica.Leader && want.want.FetchOffset > l.view.HighWatermark && !last {
		return p // the leader has told this consumer of more than has come here: it comes soon
	}
	p.ref = l.ref
	if want.want.FetchOffset > l.view.HighWatermark && want.want.FetchOffset <= l.view.LogEnd() {
		return p // another replica knew sooner that they are committed (see LogEnd)
	}
	p.records = f.read(l.view, want, out, g)
	g.trace(l.view, l.partition, want.want.FetchOffset, p.records)
	return p
}

// nearer returns another node that the consumer should read from because it is in its rack; the
// leader alone sends anybody anywhere.
func (f *fetching) nearer(image *metadata.Image, l led) (metadata.NodeID, bool) {
	c := f.call.Cluster
	if f.request.Version < 11 || f.request.Rack == "" || l.view.Role != replica.Leader || !image.Broker().RackAware {
		return 0, false
	}
	return nearest(image, l, f.request.Rack, f.call.ClientID, c.Self(), c.Alive)
}

func (f *fetching) read(v *replica.View, want *fetched, out *kmsg.FetchResponseTopicPartition, g *gathered) protocol.Pieces {
	upto := v.HighWatermark
	if f.request.IsolationLevel == committedOnly {
		upto = v.LastStable
		out.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
	}
	room := min(int(want.want.PartitionMaxBytes), g.room-g.bytes)
	if g.room == 0 || room <= 0 && g.bytes > 0 {
		return nil
	}
	if diverging(v, want.want, out) {
		g.failed = true
		return nil
	}
	chunks, aborted, err := f.chunks(v, want.want.FetchOffset, logreader.Limits{MaxBytes: room, MinOne: g.bytes == 0, Upto: upto, Blocks: &g.blocks})
	if err != nil {
		g.failed = true
		out.ErrorCode = protocol.Code(err)
		return nil
	}
	for _, a := range aborted {
		out.AbortedTransactions = append(out.AbortedTransactions, kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.First})
	}
	records := make(protocol.Pieces, len(chunks))
	for i, c := range chunks {
		records[i] = c
	}
	n := records.Len()
	if n > 0 {
		g.bytes += n
		g.moved = append(g.moved, want)
	}
	if n < room && g.bytes < int(f.request.MinBytes) && behind(want.want.FetchOffset, chunks) < upto {
		g.cut += room - n
	}
	return records
}

// behind is the offset behind what was read from one on.
func behind(from int64, chunks []logreader.Chunk) int64 {
	if len(chunks) == 0 {
		return from
	}
	return logreader.ForEachBatch(chunks[len(chunks)-1:], func(batch.Batch) {})
}

// committedOnly is the isolation level of consumers who see nothing of a transaction before it is
// committed.
const committedOnly = 1

// chunks reads a view at the level that the client wants, with the transactions that it is to pass
// over.
func (f *fetching) chunks(v *replica.View, offset int64, limits logreader.Limits) ([]logreader.Chunk, []partition.Aborted, error) {
	if f.request.IsolationLevel == committedOnly {
		return v.ReadCommitted(offset, limits)
	}
	chunks, err := v.Read(offset, limits)
	return chunks, nil, err
}

// add puts a partition into the answer; in an incremental one only if the client does not know it
// all.
func (f *fetching) add(g *gathered, p part) {
	changed := !p.want.told || p.got.ErrorCode != 0 || p.got.PreferredReadReplica >= 0 || len(p.records) > 0 || p.got.DivergingEpoch.Epoch >= 0 ||
		p.want.hw != p.got.HighWatermark || p.want.start != p.got.LogStartOffset || p.want.lso != p.got.LastStableOffset
	if f.incremental && !changed {
		return
	}
	p.want.told = p.got.ErrorCode == 0
	p.want.hw, p.want.start, p.want.lso = p.got.HighWatermark, p.got.LogStartOffset, p.got.LastStableOffset
	key := fetchKey{topic: p.want.key.topic, id: p.want.key.id}
	at, ok := g.topics[key]
	if !ok {
		t := kmsg.NewFetchResponseTopic()
		t.Topic, t.TopicID = key.topic, key.id
		at = g.response.AddTopic(t)
		g.topics[key] = at
	}
	g.response.Add(at, p.got, p.records)
}

// hint tells the client where to go instead.
func (f *fetching) hint(at *metadata.Partition, out *kmsg.FetchResponseTopicPartition, g *gathered) {
	if out.ErrorCode != kerr.NotLeaderForPartition.Code && out.ErrorCode != kerr.FencedLeaderEpoch.Code {
		return
	}
	if f.request.Version < 12 {
		return
	}
	h := f.call.hintFor(at)
	out.CurrentLeader.LeaderID, out.CurrentLeader.LeaderEpoch = int32(h.node), h.epoch
	if f.request.Version < 16 || h.node < 0 {
		return
	}
	for _, b := range g.response.Brokers {
		if b.NodeID == int32(h.node) {
			return
		}
	}
	b := kmsg.NewFetchResponseBroker()
	b.NodeID, b.Host, b.Port, b.Rack = int32(h.node), h.endpoint.Host, h.endpoint.Port, h.rack
	g.response.Brokers = append(g.response.Brokers, b)
}
