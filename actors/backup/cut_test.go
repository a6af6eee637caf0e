package backup

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// cutModel runs producers against real transaction coordinators. It executes random steps before
// every action of the cut on every partition.
type cutModel struct {
	*fakeCluster
	random    *rand.Rand
	bug       string // protocol step to omit
	clock     int64
	producers []*modelProducer // each has its own coordinator partition
	data      []*metadata.Partition
	txns      []*modelTxn
	commits   int // number of acknowledged commits
}

type modelTxn struct {
	number, records int
	producer        *modelProducer
	commitOrder     int // 0 unless the commit was acknowledged
}

type modelProducer struct {
	name           string
	id             int64
	epoch, version int16
	current        *modelTxn
	waiting        bool

	coordinator *txn.Coordinator
	log         []coordination.Record
	markers     []func() // remaining steps of the decided transaction
}

func newCutModel(t *testing.T, seed uint64, bug string) *cutModel {
	m := &cutModel{
		fakeCluster: newFakeCluster(t, "source", objstore.NewMemory()), random: rand.New(rand.NewPCG(seed, 0)),
		bug: bug, clock: 1,
	}
	m.segmentOffsets = 50
	m.addTopic(NewTopic{Name: metadata.TransactionState, Partitions: 3})
	m.addTopic(NewTopic{Name: metadata.ConsumerOffsets, Partitions: 1})
	m.data = slices.Clone(m.addTopic(NewTopic{Name: "t", Partitions: 3}).Partitions)
	for id := range int64(3) {
		p := &modelProducer{name: fmt.Sprint("p", id), id: id, version: 4 + int16(id%2)}
		m.loadCoordinator(p)
		r := kmsg.NewPtrInitProducerIDRequest()
		r.TransactionalID, r.TransactionTimeoutMillis = &p.name, 1<<30
		p.coordinator.InitProducerID(m.clock, r, func(kmsg.Response) {})
		m.flush(p)
		m.producers = append(m.producers, p)
	}
	m.hook = m.interleave
	return m
}

func (m *cutModel) loadCoordinator(p *modelProducer) {
	p.markers, p.coordinator = nil, txn.New(txn.Config{
		MaxTimeoutMS: 1 << 30, NextProducerID: func() (int64, bool) { return p.id, true },
	})
	for _, r := range p.log {
		noError(m.t, p.coordinator.Replay(coordination.NoProducer, r))
	}
	p.coordinator.OnLoaded(m.clock)
}

// flush commits the coordinator's writes and queues its markers.
func (m *cutModel) flush(p *modelProducer) {
	for _, w := range p.coordinator.TakeWrites() {
		p.log = append(p.log, w.Records...)
		p.coordinator.Committed(m.clock, 1)
	}
	for _, e := range p.coordinator.TakePendingMarkers() {
		marker := batch.Marker{ProducerID: p.id, ProducerEpoch: e.ProducerEpoch, Commit: e.Commit}
		for _, t := range e.Topics {
			for _, i := range t.Partitions {
				p.markers = slices.Insert(p.markers, m.random.IntN(len(p.markers)+1), func() {
					m.log(t.Name, i).append(marker.Batch(0))
				})
			}
		}
		p.markers = append(p.markers, func() { p.coordinator.OnMarkersWritten(m.clock, e) })
	}
}

func offsetRecord(group string, offset int64) batch.Record {
	key := kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: "t"}
	value := kmsg.OffsetCommitValue{Version: 3, Offset: offset}
	return batch.Record{Key: key.AppendTo(nil), Value: value.AppendTo(nil)}
}

func (m *cutModel) write(p *modelProducer, topic string, index int32, r batch.Record) {
	p.coordinator.AddPartitions(m.clock, txn.AddPartitionsRequest{
		TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch,
		Topics: []txn.Topic{{Name: topic, Partitions: []int32{index}}},
	}, func(err *kerr.Error) {
		if err != nil {
			m.t.Fatal(err)
		}
		b := batch.Build([]batch.Record{r})
		b.SetProducer(p.id, p.epoch, 0)
		b.SetTransaction(true, false)
		m.log(topic, index).append(b)
	})
}

// advance executes the next step of a producer or its coordinator. Each transaction commits its
// number as an offset.
func (m *cutModel) advance(p *modelProducer) {
	switch x := p.current; {
	case len(p.markers) > 0:
		p.markers[0]()
		p.markers = p.markers[1:]
	case p.waiting:
	case x == nil:
		p.current = &modelTxn{number: len(m.txns), producer: p}
		m.txns = append(m.txns, p.current)
		m.write(p, metadata.ConsumerOffsets, 0, offsetRecord(p.name, int64(p.current.number)))
	case x.records == 0 || m.random.IntN(2) == 0:
		to := m.data[m.random.IntN(len(m.data))]
		m.write(p, to.Topic, to.Index, batch.Record{Timestamp: int64(x.number)})
		x.records++
	default:
		r := &kmsg.EndTxnRequest{
			Version: p.version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch,
			Commit: m.random.IntN(4) > 0,
		}
		p.waiting = true
		p.coordinator.EndTxn(m.clock, r, func(resp kmsg.Response) {
			out := resp.(*kmsg.EndTxnResponse)
			if p.waiting = false; out.ErrorCode != 0 {
				return
			}
			if p.epoch, p.current = out.ProducerEpoch, nil; r.Commit {
				m.commits++
				x.commitOrder = m.commits
			}
		})
	}
}

func (m *cutModel) step() {
	p := m.producers[m.random.IntN(len(m.producers))]
	switch n := m.random.IntN(200); {
	case n == 0:
		p.coordinator.Abandon(kerr.NotCoordinator)
		m.loadCoordinator(p)
	case n == 1:
		m.clock += txn.MaxPauseMS
		p.coordinator.Expire(m.clock)
	case n == 2 && len(m.data) < 6:
		m.data = append(m.data, m.addTopic(NewTopic{Name: fmt.Sprint("t", len(m.data)), Partitions: 1}).Partitions...)
	case n < 20: // A consumer without transactions commits the end of the log.
		m.log("t", 0).produce(1)
		m.log(metadata.ConsumerOffsets, 0).append(batch.Build([]batch.Record{offsetRecord("plain", m.log("t", 0).End)}))
	default:
		m.advance(p)
	}
	m.flush(p)
}

func (m *cutModel) interleave(operation string, g storage.RaftGroupID) error {
	for range m.random.IntN(12) {
		m.step()
	}
	if step := Step(operation); step != StepPause && step != StepResume || m.bug == "no pause" {
		return nil
	}
	if m.allowPartial {
		return errInjected
	}
	p := m.producers[m.meta.Image().RaftGroup(g).Index]
	defer m.flush(p)
	if Step(operation) == StepPause {
		for !p.coordinator.PauseCommits(m.clock, "cut") && m.bug != "no drain" {
			m.step()
		}
	} else if !p.coordinator.ResumeCommits(m.clock, "cut") && m.bug != "no validation" {
		return errInjected
	}
	return nil
}

// committedRecords counts the records of each transaction that a read_committed consumer sees.
func committedRecords(c *fakeCluster) map[int]int {
	counts := make(map[int]int)
	for _, l := range c.logs {
		open := make(map[int64][]int)
		for _, b := range l.batches {
			marker, ends := b.Marker()
			if !ends {
				open[b.ProducerID()] = append(open[b.ProducerID()], int(b.MaxTimestamp()))
				continue
			}
			for _, number := range open[b.ProducerID()] {
				if marker.Commit {
					counts[number]++
				}
			}
			delete(open, b.ProducerID())
		}
	}
	return counts
}

// check restores p, which must contain exactly a prefix of the commit order with at least the given
// length.
func (m *cutModel) check(p PointInfo, acknowledged int) error {
	restored := m.restoredCopy(p)
	counts := committedRecords(restored)
	last := make(map[string]int64)
	for _, x := range m.txns {
		want := 0
		if x.commitOrder > 0 && x.commitOrder <= max(len(counts), acknowledged) {
			want, last[x.producer.name] = x.records, int64(x.number)+1
		}
		if counts[x.number] != want {
			return fmt.Errorf("transaction %d has %d records, want %d", x.number, counts[x.number], want)
		}
	}
	offset := func(group string) int64 {
		return restored.groups.Fetch(group, "t", restored.meta.Image().Topics["t"].ID, []int32{0})[0].Offset
	}
	for _, p := range m.producers {
		if got, want := offset(p.name), last[p.name]-1; got != want {
			return fmt.Errorf("group %s has offset %d, want %d", p.name, got, want)
		}
	}
	if got, end := offset("plain"), restored.log("t", 0).End; got > end {
		return fmt.Errorf("committed offset %d exceeds the log end %d", got, end)
	}
	return nil
}

func runCutModel(t *testing.T, seeds int, bug string) error {
	const attempts = 4
	points, commits := 0, 0
	for seed := range uint64(seeds) {
		m := newCutModel(t, seed, bug)
		for range attempts {
			acknowledged := m.commits
			if p, err := m.tryCreate(); err == nil {
				points++
				if err := m.check(p, acknowledged); err != nil {
					return fmt.Errorf("seed %d: %w", seed, err)
				}
			}
		}
		commits += m.commits
	}
	if t.Logf("checked %d points with %d commits", points, commits); points < seeds || commits < points {
		t.Fatal("the model made too little progress")
	}
	return nil
}

func TestCutIsConsistentUnderRandomSchedules(t *testing.T) {
	noError(t, runCutModel(t, longtest.Size(8, 50), ""))
}

func TestCutModelDetectsOmittedSteps(t *testing.T) {
	for _, bug := range []string{"no pause", "no drain", "no validation"} {
		if runCutModel(t, 50, bug) == nil {
			t.Errorf("%s: no violation was found", bug)
		}
	}
}

func TestCutFailsIfCoordinatorsAppear(t *testing.T) {
	c, _ := newSource(t, 1)
	c.once("mark", func() { c.addTopic(NewTopic{Name: metadata.TransactionState, Partitions: 1}) })
	_, err := c.tryCreate()
	wantError(t, err, "coordinators changed")
}

func TestCutResumesCommitsAfterFailure(t *testing.T) {
	for _, failing := range []string{"pause", "mark"} {
		c, _ := newSource(t, 1)
		c.addTopic(NewTopic{Name: metadata.TransactionState, Partitions: 3})
		calls := make(map[string]int)
		c.hook = func(operation string, _ storage.RaftGroupID) error {
			if calls[operation]++; operation == failing {
				return errInjected
			}
			return nil
		}
		if _, err := c.tryCreate(); err == nil || calls["resume"] != 3 {
			t.Errorf("failing %s: got error %v after calls %v", failing, err, calls)
		}
	}
}

// Without a pause, a point contains only the topics that no transaction used during the cut.
func TestUnpausedCutIsAtomicAcrossItsTopics(t *testing.T) {
	included, omitted := 0, 0
	for seed := range longtest.Size[uint64](15, 60) {
		m := newCutModel(t, seed, "")
		m.allowPartial, m.producers = true, m.producers[:1]
		m.addTopic(NewTopic{Name: "plain", Partitions: 1})
		for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
			m.data = append(m.data, m.addTopic(NewTopic{Name: name, Partitions: 1}).Partitions...)
		}
		m.hook = func(operation string, g storage.RaftGroupID) error {
			if m.random.IntN(8) == 0 || operation == string(StepPause) {
				return m.interleave(operation, g)
			}
			return nil
		}
		for range 100 {
			m.step()
		}
		p := m.load(m.create())
		m.hook = nil
		copied, source := &fakeCluster{logs: map[storage.RaftGroupID]*fakeLog{}}, &fakeCluster{}
		source.logs = maps.Clone(copied.logs)
		for _, topic := range p.Topics {
			for i, log := range topic.Partitions {
				if l, g := m.log(topic.Name, int32(i)), storage.RaftGroupID(len(copied.logs)); !topic.Internal {
					source.logs[g], copied.logs[g] = l, &fakeLog{batches: l.between(0, log.End)}
				}
			}
		}
		for range 200 { // completes the transactions that were in flight
			m.step()
		}
		all := committedRecords(source)
		for number, n := range committedRecords(copied) {
			if included++; n != all[number] {
				t.Fatalf("seed %d: transaction %d has %d of %d records", seed, number, n, all[number])
			}
		}
		if omitted += len(p.Omitted); p.Topic("plain") == nil {
			t.Fatalf("seed %d: a topic without transactions was omitted: %v", seed, p.Omissions())
		}
	}
	if included == 0 || omitted == 0 {
		t.Fatalf("the model included %d transactions and omitted %d topics", included, omitted)
	}
}
