package txn

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestATransactionHasSoManyPartitions(t *testing.T) {
	s := newScript()
	s.init("a", None, None, 1000, 5)
	s.settle()
	all := make([]int32, MaxPartitions)
	for i := range all {
		all[i] = int32(i)
	}
	for _, test := range []struct {
		version int16
		topic   Topic
		want    *kerr.Error
	}{
		{2, Topic{"t", all}, nil},
		{2, Topic{"t", all[:9]}, nil},
		{2, Topic{"u", all[:1]}, kerr.TransactionAbortable},
		{0, Topic{"u", all[:1]}, kerr.InvalidTxnState},
	} {
		told := false
		s.core.AddPartitions(s.now, AddPartitionsRequest{"a", 1, 0, test.version, []Topic{test.topic}, 0}, func(err *kerr.Error) {
			if told = true; err != test.want {
				t.Errorf("%d partitions of %s: %v, want %v", len(test.topic.Partitions), test.topic.Name, err, test.want)
			}
		})
		if s.settle(); !told {
			t.Error("not answered")
		}
	}
	if err := s.differs(); err != nil {
		t.Error(err)
	}
}

// budget is memory of which so much is left.
type budget int64

func (b *budget) Charge(bytes int64) { *b -= budget(bytes) }
func (b *budget) Available() int64   { return int64(*b) }

// crowd is a coordinator with memory for so many ids of 8 bytes and their partitions.
func crowd(ids int64) (*script, *budget) {
	s, left := newScript(), budget(ids*(idOverhead+8))
	s.core.config.Budget = &left
	s.core = New(s.core.config)
	return s, &left
}

// used has an id, and a transaction that it committed.
func (s *script) used(id string) {
	s.init(id, None, None, 1000, 5)
	s.settle()
	t := s.core.transactions[id]
	if t == nil {
		return
	}
	s.core.AddPartitions(s.now, AddPartitionsRequest{id, t.producerID, t.epoch, 2, []Topic{{"t", []int32{0}}}, 0}, func(*kerr.Error) {})
	s.settle()
	s.end(id, t.producerID, t.epoch, true, 5)
	s.settle()
	s.marked()
}

// Whoever invents ids pushes out what was invented, also if it takes each twice. Who had a
// transaction lately is not forgotten for that, and who comes anew is let in.
func TestInventedIDsMakeWayForEachOther(t *testing.T) {
	s, left := crowd(100)
	s.used("known")
	s.out = nil
	for i := range 300 {
		s.init(fmt.Sprint("id", i), None, None, 1000, 5)
		s.settle()
		s.init(fmt.Sprint("id", i), None, None, 1000, 5)
		s.settle()
		if want := fmt.Sprintf("id%d is ok %d/1", i, i+2); s.out[len(s.out)-1] != want {
			t.Fatalf("%s, want %s", s.out[len(s.out)-1], want)
		}
	}
	if n := len(s.core.transactions); n < 45 || n > 51 || s.core.transactions["known"] == nil || s.core.transactions["id299"] == nil {
		t.Errorf("%d ids are known", n)
	}
	if int64(*left) < s.core.memory.Used() {
		t.Errorf("%d bytes are left for other coordinators, this one has %d", *left, s.core.memory.Used())
	}
	if err := s.differs(); err != nil {
		t.Error(err)
	}
	if s.core.Abandon(kerr.NotCoordinator); *left != 100*(idOverhead+8) {
		t.Errorf("%d bytes are left", *left)
	}
}

// An id that had a transaction is remembered for as long as its producer may ask how that ended,
// and then gives way, the one first that was silent for longest.
func TestIDsRestBeforeTheyAreForgotten(t *testing.T) {
	s, _ := crowd(100)
	for i := range 200 {
		s.used(fmt.Sprint("id", i))
	}
	if n := len(s.core.transactions); n < 90 || n > 101 || s.out[len(s.out)-1] != "id199 is COORDINATOR_NOT_AVAILABLE -1/-1" {
		t.Fatalf("%d ids are known; %s", n, s.out[len(s.out)-1])
	}
	s.now += minIdleRetentionMS / 2
	s.used("id0")
	s.now += minIdleRetentionMS / 2
	s.out = nil
	if s.used("id199"); s.core.transactions["id199"] == nil || s.core.transactions["id0"] == nil || s.core.transactions["id1"] != nil {
		t.Errorf("%v; of those known is the newest %v, one that was used since %v, the oldest %v", s.out, s.core.transactions["id199"] != nil, s.core.transactions["id0"] != nil, s.core.transactions["id1"] != nil)
	}
	if err := s.differs(); err != nil {
		t.Error(err)
	}
}

func TestSoManyWait(t *testing.T) {
	w, refused := waitQueue{}, 0
	for i := range maxWaiters + 1 {
		w.enqueue(0, fmt.Sprint(i%2), func(int64) {}, func(*kerr.Error) { refused++ })
	}
	if refused != 1 {
		t.Errorf("%d were sent away", refused)
	}
	w.resumeWaiters(1, "1")
	if w.expire(maxWaitMS); refused != 1+maxWaiters/2 || len(w.byID) != 0 || len(w.fifo) != 0 {
		t.Errorf("%d were sent away, %d wait for %d transactions", refused, len(w.fifo), len(w.byID))
	}
}

// However often a client names a topic, the log has it once.
func TestPartitionsAreInOrder(t *testing.T) {
	got := mergeTopics([]Topic{{"b", []int32{1, 3}}, {"d", []int32{0}}}, []Topic{{"d", []int32{7, 7}}, {"b", []int32{2}}, {"c", nil}, {"b", []int32{3, 0}}, {"a", []int32{5}}})
	if fmt.Sprint(got) != "[{a [5]} {b [0 1 2 3]} {d [0 7]}]" {
		t.Error(got)
	}
	named := make([]Topic, MaxPartitions)
	for i := range named {
		named[i] = Topic{"t", []int32{int32(MaxPartitions - i)}}
	}
	if got := mergeTopics(nil, named); len(got) != 1 || len(got[0].Partitions) != MaxPartitions || got[0].Partitions[0] != 1 {
		t.Errorf("%d topics", len(got))
	}
}

// widens tells what comes of adding so many partitions to the transaction of an id.
func (s *script) widens(id string, partitions int) (told *kerr.Error) {
	all := make([]int32, partitions)
	for i := range all {
		all[i] = int32(i)
	}
	t := s.core.transactions[id]
	s.core.AddPartitions(s.now, AddPartitionsRequest{id, t.producerID, t.epoch, 2, []Topic{{"t", all}}, 0}, func(err *kerr.Error) { told = err })
	s.settle()
	return told
}

// Ids that may not be forgotten yet can take all the memory. Those who are known go on all the
// same, as far as their transactions are not large together.
func TestWhoIsKnownGoesOnWhereTheMemoryIsFull(t *testing.T) {
	s, _ := crowd(100)
	for i := range 200 {
		s.used(fmt.Sprint("id", i))
	}
	if err := s.widens("id0", MaxPartitions); err != nil {
		t.Errorf("the first transaction: %v", err)
	}
	if err := s.widens("id1", MaxPartitions); err != kerr.CoordinatorNotAvailable {
		t.Errorf("another wide one beside it: %v", err)
	}
	first := s.core.transactions["id0"]
	s.end("id0", first.producerID, first.epoch, true, 5)
	s.settle()
	s.marked()
	if err := s.widens("id1", MaxPartitions); err != nil {
		t.Errorf("another wide one after it: %v", err)
	}
}

// A node that takes over from another one has the ids of both, which may be more than it has memory
// for. They make way for transactions and for new ids, and nobody waits until it is back in bounds.
func TestIDsMakeWayBeyondTheMemory(t *testing.T) {
	s, left := crowd(2000)
	for i := range 900 {
		s.init(fmt.Sprint("id", i), None, None, 1000, 5)
		s.settle()
	}
	left.Charge(3000 * idOverhead) // what other coordinators have loaded
	before := *left
	if s.used("new"); s.core.transactions["new"] == nil {
		t.Error("a new id is refused")
	}
	for _, id := range []string{"id899", s.core.evictionLists.nextVictim(s.now, nil).id, "id898"} {
		if s.core.transactions[id] == nil {
			t.Fatalf("%s is forgotten", id)
		}
		if err := s.widens(id, MaxPartitions); err != nil || s.core.transactions[id].state != ongoing {
			t.Errorf("the transaction of %s: %v", id, err)
		}
	}
	if *left < before-guaranteedPartitionBytes {
		t.Errorf("%d bytes more are taken", before-*left)
	}
	if err := s.differs(); err != nil {
		t.Error(err)
	}
}
