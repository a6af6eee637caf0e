package replica

import (
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// records is the content of a partition: record batches in, offsets out.
type records struct {
	machine *partition.Partition
	store   storage.Store
	replica storage.ReplicaID
	tail    logreader.Tail
	last    uint64 // last applied entry
	largest int64  // largest timestamp of the log
	now     func() int64
	clock   *latencyTracker
	room    func() bool
	traces  *traces

	producers *ProducerLimiter
	share     producerUsage // of producers

	taken   []asked // since the last propose
	checks  leadershipChecks
	joins   txnVerifier
	waiting []waiting  // staged, in order of the high watermark that they wait for
	trims   []trimming // staged, in order of index once proposed
	keeps   []keeping  // staged, in order of index once proposed
	epoch   int32
	led     bool

	records, bytes uint64 // committed while leading
}

// waiting is a request whose records are in the log and not committed.
type waiting struct {
	until int64
	at    Appended
	done  func(Appended)
}

type trimming struct {
	start int64
	done  func(int64, *protocol.Error)
}

func (c *records) onRestored(applied uint64) {
	c.last, c.largest, c.tail = applied, c.machine.MaxTimestamp(), logreader.Tail{Limit: c.tail.Limit}
}

func (c *records) onBecomeLeader(term uint64) {
	c.machine.Lead(term)
	c.epoch, c.led = int32(term), true
}

func (c *records) enqueueRequest(m any) bool {
	switch m := m.(type) {
	case *DescribeProducers:
		m.Done(c.machine.Remembered(), nil)
		return true
	case *partition.TurnedAway:
		c.machine.Expect(*m)
		return true
	}
	r, ok := m.(asked)
	if !ok {
		return false
	}
	if r, ok := m.(*Records); ok {
		c.clock.onRequestDequeued(r)
	}
	c.taken = append(c.taken, r)
	return true
}

func (c *records) buildEntries() [][]byte {
	if len(c.taken) == 0 {
		return nil
	}
	for _, m := range c.taken {
		m.stage(c)
	}
	c.taken = nil
	return c.machine.Cut()
}

// stage stages records, or refuses them and returns why.
func (c *records) stage(m *Records) *protocol.Error {
	if m.Epoch >= 0 && m.Epoch != c.epoch {
		err := notLeader(0)
		m.refuse(err)
		return err
	}
	if c.room != nil && !c.room() {
		c.machine.TurnAway(m.Batches)
		m.refuse(errNoRoom)
		return errNoRoom
	}
	fresh := m.Transaction != nil && !m.Transaction.VerifyOnly
	at, err := c.producers.stageRecords(c.machine, m, partition.StageOptions{AppendTime: c.appendTime(m), Fresh: fresh}, &c.share, c.now)
	if err != nil {
		c.refuseRecords(m, err)
		return err
	}
	done := Appended{BaseOffset: at.BaseOffset, LogAppendTime: at.LogAppendTime}
	if at.Until <= c.machine.HighWatermark() {
		done.LogStart = c.machine.Start()
		m.Done(done)
		return nil
	}
	c.wait(waiting{at.Until, done, m.Done})
	c.traces.stage(m, at.BaseOffset, at.Until, c.clock.batchStart)
	return nil
}

// refuseRecords answers that records are not taken.
func (c *records) refuseRecords(m *Records, err *protocol.Error) {
	if m.Transaction != nil {
		err = toProduceError(err)
	}
	refused := Appended{Err: err, BaseOffset: -1, LogAppendTime: -1, LogStart: c.machine.Start()}
	if resetsProducer(err) {
		c.checks.add(func() { m.Done(refused) }, m.refuse)
		return
	}
	m.Done(refused)
}

func (c *records) appendTime(m *Records) int64 {
	if !m.StampTime {
		return -1
	}
	return c.now()
}

// errNoRoom refuses records with an error that has clients look for the leader and try again:
// leaderships move to nodes with space.
var errNoRoom = protocol.Errorf(kerr.KafkaStorageError, "the disk of this node is nearly full: records are refused until there is space")

// wait adds a request in the order of what it waits for; only repetitions are ever not the last.
func (c *records) wait(w waiting) {
	at := len(c.waiting)
	if at > 0 && c.waiting[at-1].until > w.until {
		at = sort.Search(len(c.waiting), func(i int) bool { return c.waiting[i].until > w.until })
	}
	c.waiting = append(c.waiting, waiting{})
	copy(c.waiting[at+1:], c.waiting[at:])
	c.waiting[at] = w
}

func (c *records) stageTrim(m *Trim) {
	start, done, err := c.machine.StageTrim(m.Offset)
	if err != nil || done {
		m.Done(start, err)
		return
	}
	c.trims = append(c.trims, trimming{start, m.Done})
}

func (c *records) onProposed(first, _ uint64) { c.placed(first) }

func (c *records) leadershipChecks() *leadershipChecks { return &c.checks }

func (c *records) recycleBuffers(entries [][]byte) {
	for _, e := range entries {
		c.machine.Recycle(e)
	}
}

// onProposalDropped refuses everything that waits: what of it is in the log may be committed by the next
// leader.
func (c *records) onProposalDropped() {
	c.fail(notLeader(0))
	c.machine.Unstage()
}

func (c *records) onApplied(e raft.Applied) {
	c.last = e.Index
	a := e.Result.(partition.Applied)
	if h, ok := c.tail.Push(e.Index, e.Data, a.Next); ok {
		c.largest = h.MaxTimestamp
		c.count(a.Next-h.BaseOffset, len(e.Data)-partition.HeaderBytes)
	}
	c.tail.Trim(max(a.Start, c.machine.Cleaned().Upto))
}

func (c *records) sendResponses() {
	next, start, n := c.machine.HighWatermark(), c.machine.Start(), 0
	for ; n < len(c.waiting) && c.waiting[n].until <= next; n++ {
		w := c.waiting[n]
		w.at.LogStart = start
		w.done(w.at)
		c.waiting[n] = waiting{}
	}
	c.waiting = c.waiting[n:]
	for len(c.trims) > 0 && c.trims[0].start <= start {
		c.trims[0].done(start, nil)
		c.trims = c.trims[1:]
	}
	c.kept(c.last)
}

func (c *records) count(records int64, bytes int) {
	if c.led {
		c.records += uint64(records)
		c.bytes += uint64(bytes)
	}
}

// failPending answers what waits and ends leading.
func (c *records) failPending(cause *protocol.Error) {
	for _, m := range c.taken {
		if r, ok := m.(*Records); ok {
			c.machine.TurnAway(r.Batches) // this replica may soon lead again
		}
		m.refuse(cause)
	}
	c.taken = nil
	c.fail(cause)
	if c.led {
		c.machine.Follow()
		c.led = false
	}
}

func (c *records) fail(cause *protocol.Error) {
	for _, w := range c.waiting {
		w.done(Appended{Err: cause, BaseOffset: -1, LogAppendTime: -1, LogStart: -1})
	}
	for _, t := range c.trims {
		t.done(-1, cause)
	}
	for _, k := range c.keeps {
		k.done(cause)
	}
	c.waiting, c.trims, c.keeps = nil, nil, nil
	for _, j := range c.joins.pending {
		c.machine.TurnAway(j.waiting[0].Batches)
	}
	c.joins.failAll(cause)
	c.checks.failAll(cause)
}

func (c *records) fillStatus(s *Standing) {
	s.Waiting = len(c.taken) + len(c.waiting) + len(c.trims)
	s.Counts.Records, s.Counts.Bytes = c.records, c.bytes
	s.LogBytes, s.TailBytes = c.machine.Bytes(), c.tail.Bytes()
}

func (c *records) onStopped() { c.producers.updateCount(&c.share, 0) }

func (c *records) fillView(v *View, first uint64) {
	c.producers.updateCount(&c.share, c.machine.Producers())
	v.traced = c.traces.done
	v.LogStart = c.machine.Start()
	v.HighWatermark = c.machine.HighWatermark()
	v.logEnd = c.machine.End()
	v.LastStable = c.machine.LastStable()
	v.ReadFrom(logreader.Source{
		Store: c.store, Replica: c.replica, First: max(first, c.machine.Reclaimable()+1), Applied: c.last, Records: c.machine.LastRecords(),
		Cleaned: c.machine.Cleaned(), Runs: c.machine.Runs(), Aborted: c.machine.Aborted(), AbortedFrom: c.machine.AbortedFrom(),
		Epochs: c.machine.Epochs(), Largest: c.largest, Written: c.machine.Written(), Counter: c.clock.metrics,
	})
	v.Remember(&c.tail, &v.views.logs)
}

// OpenPartition opens a partition's replica on this node.
func OpenPartition(o Options, spawn Spawner) (*Ref, error) {
	machine := partition.New(partition.Limits{})
	k := &latencyTracker{stages: o.Stages, metrics: o.Metrics}
	t := newTraces(o)
	if o.Now == nil {
		o.Now = func() int64 { return time.Now().UnixMilli() }
	}
	var ref *Ref // whoever waits for a coordinator's answer has come by it
	ref, err := openActor(o, machine, &records{
		machine: machine, store: o.Store, replica: o.Replica, largest: -1,
		now: o.Now, clock: k, room: o.HasDiskSpace, traces: t, tail: logreader.Tail{Limit: o.TailCacheBytes}, producers: o.Producers,
		joins: txnVerifier{sendRequest: o.VerifyTxn, sendToSelf: func(m any) { ref.send(m) }},
	}, k, t, false, spawn)
	return ref, err
}
