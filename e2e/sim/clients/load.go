package clients

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// After faults are healed, clients run for RecoveryPeriod. Each final check must then pass within
// ConvergenceTimeout.
const (
	RecoveryPeriod     = 20 * time.Second
	ConvergenceTimeout = 120 * time.Second
)

// Load is a World with its client workloads and their recorded history.
type Load struct {
	*world.World
	plans         []TopicPlan // topics other than the main topic
	Replicas      int         // replication factor of created topics
	transactional bool        // the workload includes transactions
	OffsetsExpire bool        // committed offsets expire after offsetRetention
	// TopicDefaults are added to the settings of uncompacted topics.
	TopicDefaults map[string]string

	connections     []*connection
	connectionCount uint64 // total connections opened
	History         history.History
	Observed        map[Partition]map[int64]string // acknowledged or consumed values by offset
	Trimmed         map[Partition]int64            // highest offset requested in DeleteRecords
	// keyed holds the latest committed record per key in each compacted partition.
	keyed map[Partition]map[string]keyedRecord
	// ends holds the offset after the last committed record of each compacted partition.
	ends map[Partition]int64
	// rows holds the record count of each compacted partition at its last check.
	rows    map[Partition]int
	deleted map[string]bool // topics with a requested deletion
	values  int
	Acked   int
	// impliedAcks are the batches that only a later success acknowledged.
	impliedAcks []*pendingBatch
	// ResponseLossPermille is the rate at which a response is dropped and its connection closed.
	ResponseLossPermille int
	KillMembers          bool // group members crash without leaving
	TopicsCreated        bool // the main topic exists
	// LastAssignedAt is the time of the latest classic group assignment.
	LastAssignedAt world.Instant
	// sent holds send times by offset, for topics with time-based retention.
	sent         map[Partition]map[int64]time.Time
	maxClockSkew time.Duration // largest absolute skew of any node
	Stopping     bool          // clients must stop for the final checks

	jobs       *shareGroupModel // nil if there is no share group
	taskOwners [taskCount]taskOwner
	feeds      []*feedPartition // by partition

	transactions []history.Transaction
	committed    []history.ConsumedRecord // records consumed with read_committed
	// commitRequested contains the values of transactions with a requested commit.
	commitRequested map[string]bool
	// lastCommitBegan holds the start time of each group's last committed transaction.
	lastCommitBegan map[string]world.Instant
	// identityOwners maps each producer ID and epoch to the client that received it.
	identityOwners map[producerIdentity]string
	// PendingTxnCrashes is the number of broker crashes still to inject during transactions.
	PendingTxnCrashes int
	// successors counts the clients that replaced an abandoned transactional ID.
	successors int

	registry registryModel
}

// New returns a Load without clients. plans lists the topics other than the main topic.
func New(w *world.World, plans []TopicPlan, replicas int, transactional bool) *Load {
	l := &Load{
		World:           w,
		plans:           plans,
		Replicas:        replicas,
		transactional:   transactional,
		Observed:        make(map[Partition]map[int64]string),
		Trimmed:         make(map[Partition]int64),
		deleted:         make(map[string]bool),
		keyed:           make(map[Partition]map[string]keyedRecord),
		ends:            make(map[Partition]int64),
		rows:            make(map[Partition]int),
		sent:            make(map[Partition]map[int64]time.Time),
		commitRequested: make(map[string]bool),
		identityOwners:  make(map[producerIdentity]string),
		lastCommitBegan: make(map[string]world.Instant),
		History: history.History{
			Commits: map[history.GroupPartition][]history.OffsetObservation{},
			Reads:   map[history.GroupPartition][]history.OffsetObservation{},
		},
		registry: registryModel{textByID: make(map[int32]string)},
	}

	if slices.ContainsFunc(plans, func(t TopicPlan) bool { return t.Name == jobsTopic }) {
		l.jobs = &shareGroupModel{due: make(map[string]time.Time), all: make(map[recordKey]*shareRecordState)}
	}
	w.Observer = l
	return l
}

func (ld *Load) Commits() (n int) {
	for _, c := range ld.History.Commits {
		n += len(c)
	}
	return n
}

// TxnOutcomeCounts counts transactions by outcome.
func (ld *Load) TxnOutcomeCounts() map[history.TxnOutcome]int {
	n := make(map[history.TxnOutcome]int)
	for _, t := range ld.transactions {
		n[t.Outcome]++
	}
	return n
}

func (p Partition) History() history.Partition {
	return history.Partition{Topic: p.Topic, Index: p.Number}
}

// recordSend adds a send to the history and returns its index and unique value.
func (ld *Load) recordSend(producer string, idempotent bool, p Partition) (id int, value string) {
	ld.values++
	value = fmt.Sprintf("%s-%d", producer, ld.values)
	ld.History.Sends = append(ld.History.Sends, history.Send{
		Producer: producer, Idempotent: idempotent, Partition: p.History(), Value: value, Invoked: ld.Now.Time(),
	})
	return len(ld.History.Sends) - 1, value
}

// recordSendResult records the outcome of a send.
func (ld *Load) recordSendResult(id int, o history.Outcome, offset int64) {
	s := &ld.History.Sends[id]
	s.Outcome = o
	s.Offset = offset
	s.Returned = ld.Now.Time()
	if o == history.Acked {
		ld.Acked++
		p := Partition{Topic: s.Partition.Topic, Number: s.Partition.Index}
		ld.observeRecord(p, offset, s.Value, "was acknowledged")
		ld.recordSendTime(p, offset, s.Invoked)
	}
}

// observeRecord records the value at an offset and verifies that it never changes.
func (ld *Load) observeRecord(p Partition, offset int64, value, source string) {
	at := ld.Observed[p]
	if at == nil {
		at = make(map[int64]string)
		ld.Observed[p] = at
	}

	if before, ok := at[offset]; ok && before != value {
		ld.ReportViolation(world.NoDataLoss, "%s-%d offset %d: %q %s, but the previous value was %q",
			p.Topic, p.Number, offset, value, source, before)
	}
	at[offset] = value
}

// Spawn starts a client.
func (ld *Load) Spawn(name string, f func(*Client)) {
	world.Runtime{Process: ld.Clients}.Go(func() { f(ld.NewClient(name)) })
}

// SortedKeys returns the sorted keys of m, for deterministic iteration.
func SortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// baseThinkTime is the maximum pause between a client's requests at TimeScale 1.
const baseThinkTime = 700 * time.Millisecond

func (ld *Load) ThinkTime() time.Duration { return baseThinkTime * time.Duration(ld.TimeScale) }
