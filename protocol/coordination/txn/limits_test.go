package txn

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

func TestAddPartitionsEnforcesLimit(t *testing.T) {
	s := newScript()
	s.init("a", None, None, 1000, 5)
	s.flushWrites()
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
		responded := false
		s.coordinator.AddPartitions(s.now, AddPartitionsRequest{"a", 1, 0, test.version, []Topic{test.topic}, 0},
			func(err *kerr.Error) {
				if responded = true; err != test.want {
					t.Errorf("adding %d partitions of %s: got %v, want %v",
						len(test.topic.Partitions), test.topic.Name, err, test.want)
				}
			})
		if s.flushWrites(); !responded {
			t.Error("AddPartitions did not respond")
		}
	}
	if err := s.checkReplay(); err != nil {
		t.Error(err)
	}
}

// fakeBudget is a coordination.Budget whose value is the available bytes.
type fakeBudget int64

func (b *fakeBudget) Charge(_ fairshare.ID, bytes int64) { *b -= fakeBudget(bytes) }
func (b *fakeBudget) Reserve() *coordination.Reserve     { return nil }
func (b *fakeBudget) Available(fairshare.Tenant) int64   { return int64(*b) }

// newScriptWithBudget returns a script whose memory budget fits the given number of 8-byte IDs.
func newScriptWithBudget(ids int64) (*script, *fakeBudget) {
	s, available := newScript(), fakeBudget(ids*(idOverhead+8))
	s.coordinator.config.Budget = &available
	s.coordinator = New(s.coordinator.config)
	return s, &available
}

// initAndCommit initializes id and commits one transaction.
func (s *script) initAndCommit(id string) {
	s.init(id, None, None, 1000, 5)
	s.flushWrites()
	t := s.coordinator.transactions[id]
	if t == nil {
		return
	}
	s.coordinator.AddPartitions(s.now, AddPartitionsRequest{
		id, t.producerID, t.epoch, 2, []Topic{{"t", []int32{0}}}, 0,
	}, func(*kerr.Error) {})
	s.flushWrites()
	s.end(id, t.producerID, t.epoch, true, 5)
	s.flushWrites()
	s.completeMarkers()
}

// New IDs evict unused IDs, even those initialized twice, but not recently used IDs.
func TestEvictionPrefersUnusedIDs(t *testing.T) {
	s, available := newScriptWithBudget(100)
	s.initAndCommit("known")
	s.out = nil
	for i := range 300 {
		s.init(fmt.Sprint("id", i), None, None, 1000, 5)
		s.flushWrites()
		s.init(fmt.Sprint("id", i), None, None, 1000, 5)
		s.flushWrites()
		if want := fmt.Sprintf("id%d is ok %d/1", i, i+2); s.out[len(s.out)-1] != want {
			t.Fatalf("got %s, want %s", s.out[len(s.out)-1], want)
		}
	}
	if n := len(s.coordinator.transactions); n < 45 || n > 51 || s.coordinator.transactions["known"] == nil ||
		s.coordinator.transactions["id299"] == nil {
		t.Errorf("got %d IDs, want 45 to 51 including the used ID and the newest ID", n)
	}
	if int64(*available) < s.coordinator.memory.Used() {
		t.Errorf("fair share exceeded: %d bytes available, %d used", *available, s.coordinator.memory.Used())
	}
	if err := s.checkReplay(); err != nil {
		t.Error(err)
	}
	if s.coordinator.Abandon(kerr.NotCoordinator); *available != 100*(idOverhead+8) {
		t.Errorf("got %d bytes available after Abandon, want the full budget", *available)
	}
}

// Used IDs are retained for minIdleRetentionMS, then evicted in LRU order.
func TestEvictionRespectsMinIdleRetention(t *testing.T) {
	s, _ := newScriptWithBudget(100)
	for i := range 200 {
		s.initAndCommit(fmt.Sprint("id", i))
	}
	if n := len(s.coordinator.transactions); n < 90 || n > 101 ||
		s.out[len(s.out)-1] != "id199 is COORDINATOR_NOT_AVAILABLE -1/-1" {
		t.Fatalf("got %d IDs and response %s, want 90 to 101 IDs and a rejection", n, s.out[len(s.out)-1])
	}
	s.now += minIdleRetentionMS / 2
	s.initAndCommit("id0")
	s.now += minIdleRetentionMS / 2
	s.out = nil
	if s.initAndCommit("id199"); s.coordinator.transactions["id199"] == nil ||
		s.coordinator.transactions["id0"] == nil || s.coordinator.transactions["id1"] != nil {
		t.Errorf("%v; retained newest=%v reused=%v oldest=%v, want true, true, false", s.out,
			s.coordinator.transactions["id199"] != nil, s.coordinator.transactions["id0"] != nil,
			s.coordinator.transactions["id1"] != nil)
	}
	if err := s.checkReplay(); err != nil {
		t.Error(err)
	}
}

func TestWaitQueueLimit(t *testing.T) {
	w, rejected := waitQueue{}, 0
	for i := range maxWaiters + 1 {
		w.enqueue(0, fmt.Sprint(i%2), func(int64) {}, func(*kerr.Error) { rejected++ })
	}
	if rejected != 1 {
		t.Errorf("got %d rejections, want 1", rejected)
	}
	w.resumeWaiters(1, "1")
	if w.expire(maxWaitMS); rejected != 1+maxWaiters/2 || len(w.byID) != 0 || len(w.fifo) != 0 {
		t.Errorf("got %d rejections and %d waiters for %d IDs, want half rejected and an empty queue",
			rejected, len(w.fifo), len(w.byID))
	}
}

// A topic is logged once even if the request repeats it.
func TestMergeTopicsSortsAndDeduplicates(t *testing.T) {
	got := mergeTopics([]Topic{{"b", []int32{1, 3}}, {"d", []int32{0}}}, []Topic{
		{"d", []int32{7, 7}}, {"b", []int32{2}}, {"c", nil}, {"b", []int32{3, 0}}, {"a", []int32{5}},
	})
	if fmt.Sprint(got) != "[{a [5]} {b [0 1 2 3]} {d [0 7]}]" {
		t.Error(got)
	}
	named := make([]Topic, MaxPartitions)
	for i := range named {
		named[i] = Topic{"t", []int32{int32(MaxPartitions - i)}}
	}
	if got := mergeTopics(nil, named); len(got) != 1 || len(got[0].Partitions) != MaxPartitions ||
		got[0].Partitions[0] != 1 {
		t.Errorf("got %d topics, want 1 with all partitions sorted", len(got))
	}
}

// addPartitions adds the given number of partitions to the transaction of id and returns the
// result.
func (s *script) addPartitions(id string, partitions int) (result *kerr.Error) {
	all := make([]int32, partitions)
	for i := range all {
		all[i] = int32(i)
	}
	t := s.coordinator.transactions[id]
	s.coordinator.AddPartitions(s.now, AddPartitionsRequest{id, t.producerID, t.epoch, 2, []Topic{{"t", all}}, 0},
		func(err *kerr.Error) { result = err })
	s.flushWrites()
	return result
}

// When unevictable IDs exhaust the budget, existing producers can still use
// guaranteedPartitionBytes.
func TestExistingProducersProceedWhenBudgetExhausted(t *testing.T) {
	s, _ := newScriptWithBudget(100)
	for i := range 200 {
		s.initAndCommit(fmt.Sprint("id", i))
	}
	if err := s.addPartitions("id0", MaxPartitions); err != nil {
		t.Errorf("the first transaction: %v", err)
	}
	if err := s.addPartitions("id1", MaxPartitions); err != kerr.CoordinatorNotAvailable {
		t.Errorf("concurrent large transaction: got %v, want COORDINATOR_NOT_AVAILABLE", err)
	}
	first := s.coordinator.transactions["id0"]
	s.end("id0", first.producerID, first.epoch, true, 5)
	s.flushWrites()
	s.completeMarkers()
	if err := s.addPartitions("id1", MaxPartitions); err != nil {
		t.Errorf("subsequent large transaction: %v", err)
	}
}

// A failover can put a node over budget. Eviction must still admit new IDs and transactions
// immediately.
func TestEvictionAdmitsRequestsWhenOverBudget(t *testing.T) {
	s, available := newScriptWithBudget(2000)
	for i := range 900 {
		s.init(fmt.Sprint("id", i), None, None, 1000, 5)
		s.flushWrites()
	}
	available.Charge(0, 3000*idOverhead) // state loaded by other coordinators
	before := *available
	if s.initAndCommit("new"); s.coordinator.transactions["new"] == nil {
		t.Error("new ID was rejected")
	}
	for _, id := range []string{"id899", s.coordinator.selectVictim(s.now, "").id, "id898"} {
		if s.coordinator.transactions[id] == nil {
			t.Fatalf("%s was evicted unexpectedly", id)
		}
		if err := s.addPartitions(id, MaxPartitions); err != nil || s.coordinator.transactions[id].state != ongoing {
			t.Errorf("the transaction of %s: %v", id, err)
		}
	}
	if *available < before-guaranteedPartitionBytes {
		t.Errorf("usage grew by %d bytes, want at most guaranteedPartitionBytes", before-*available)
	}
	if err := s.checkReplay(); err != nil {
		t.Error(err)
	}
}

// A request that cannot be queued gets Kafka's retriable error, and succeeds once its own markers are written.
func TestTenantIsolationTransactionWaitQueue(t *testing.T) {
	s := newScript()
	commit := func(id string) {
		s.initAndCommit(id)
		if err := s.addPartitions(id, 1); err != nil {
			t.Fatal(err)
		}
		producer, epoch := s.coordinator.transactions[id].clientIDAndEpoch()
		s.end(id, producer, epoch, true, 4)
		s.flushWrites()
	}
	commit("mallory")
	s.markers = nil // The transaction never completes.
	for range maxWaiters {
		s.coordinator.AddPartitions(s.now, AddPartitionsRequest{TransactionalID: "mallory"}, func(*kerr.Error) {})
	}
	for _, id := range []string{"alice", "admin"} {
		commit(id)
		if err := s.addPartitions(id, 1); err != kerr.ConcurrentTransactions {
			t.Errorf("%s: got %v with a full queue, want CONCURRENT_TRANSACTIONS", id, err)
		}
		s.completeMarkers()
		if err := s.addPartitions(id, 1); err != nil || s.coordinator.transactions[id].state != ongoing {
			t.Errorf("%s: retry did not start a transaction: %v", id, err)
		}
	}
}
