package clients

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// Healing is how long a healed world is given: clients go on for a while, then all that was sent
// has to be there.
const (
	Healing = 20 * time.Second
	Resting = 120 * time.Second
)

// Load is a world with its clients: what they do, and what they recorded of it.
type Load struct {
	*world.World
	plans     []TopicPlan // of the topics beside the main one
	Replicas  int         // of topics that clients make
	transacts bool        // programs work in transactions
	Expiring  bool        // groups lose their offsets a minute after they were committed

	connections []*connection
	connected   uint64 // how many there ever were
	History     history.History
	At          map[Partition]map[int64]string // what consumers saw
	Trimmed     map[Partition]int64            // what logs may have been trimmed to
	// of compacted topics: the newest record of each key that was committed
	keyed map[Partition]map[string]keyedRecord
	// of compacted topics: behind the newest record that was committed
	ends map[Partition]int64
	// of compacted topics: records that were left when they were checked
	rows    map[Partition]int
	deleted map[string]bool // topics whose deletion was asked for
	values  int
	Acked   int
	// answers in a thousand that are lost with their connection
	Deaf    int
	Killing bool // members of groups are
	Topic   bool // the main topic is there
	// when a member of the group was last given its partitions
	Assigned world.Instant
	// when records that are deleted by age were sent, by offset
	sent    map[Partition]map[int64]time.Time
	strayed time.Duration // by how much a node's clock was ever wrong, at most
	Quiet   bool          // no more requests: the end is being checked

	jobs  *jobs // nil if there is no share group
	work  [tasks]doing
	feeds []*feed // by partition

	transactions []history.Transaction
	committed    []history.ConsumedRecord // what committed readers were given
	// values of transactions whose commit somebody has asked for
	asked map[string]bool
	// by group: when the last transaction began whose commit was acknowledged
	moved map[string]world.Instant
	// who was given a producer id and epoch of a transactional id
	named map[identity]string
	// brokers that are to be killed in the middle of transactions
	Ambushes int
	// successors is how many programs had a transactional id before them that nobody comes back to
	successors int
}

// New makes the clients of a world, none of whom is there yet. plans are the topics beside the main
// one.
func New(w *world.World, plans []TopicPlan, replicas int, transacts bool) *Load {
	l := &Load{
		World: w, plans: plans, Replicas: replicas, transacts: transacts,
		At: make(map[Partition]map[int64]string), Trimmed: make(map[Partition]int64), deleted: make(map[string]bool),
		keyed: make(map[Partition]map[string]keyedRecord), ends: make(map[Partition]int64), rows: make(map[Partition]int),
		sent:  make(map[Partition]map[int64]time.Time),
		asked: make(map[string]bool), named: make(map[identity]string), moved: make(map[string]world.Instant),
		History: history.History{Commits: map[history.GroupPartition][]history.OffsetObservation{}, Reads: map[history.GroupPartition][]history.OffsetObservation{}},
	}
	if slices.ContainsFunc(plans, func(t TopicPlan) bool { return t.Name == jobsTopic }) {
		l.jobs = &jobs{due: make(map[string]time.Time), all: make(map[place]*job)}
	}
	w.Observer = l
	return l
}

func (l *Load) Commits() (n int) {
	for _, c := range l.History.Commits {
		n += len(c)
	}
	return n
}

// Ended counts transactions by how they ended.
func (l *Load) Ended() map[history.TxnOutcome]int {
	n := make(map[history.TxnOutcome]int)
	for _, t := range l.transactions {
		n[t.Outcome]++
	}
	return n
}

func (p Partition) History() history.Partition {
	return history.Partition{Topic: p.Topic, Index: p.Number}
}

// invoke notes that a record is sent.
func (w *Load) invoke(producer string, idempotent bool, p Partition) (id int, value string) {
	l := w
	l.values++
	value = fmt.Sprintf("%s-%d", producer, l.values)
	l.History.Sends = append(l.History.Sends, history.Send{
		Producer: producer, Idempotent: idempotent, Partition: p.History(), Value: value, Invoked: w.Now.Time(),
	})
	return len(l.History.Sends) - 1, value
}

// settled notes what became of it.
func (w *Load) settled(id int, o history.Outcome, offset int64) {
	s := &w.History.Sends[id]
	s.Outcome, s.Offset, s.Returned = o, offset, w.Now.Time()
	if o == history.Acked {
		w.Acked++
		p := Partition{s.Partition.Topic, s.Partition.Index}
		w.saw(p, offset, s.Value, "was acknowledged")
		w.recordSendTime(p, offset, s.Invoked)
	}
}

// saw notes what stands at an offset. It never changes.
func (w *Load) saw(p Partition, offset int64, value, how string) {
	at := w.At[p]
	if at == nil {
		at = make(map[int64]string)
		w.At[p] = at
	}
	if before, ok := at[offset]; ok && before != value {
		w.ReportViolation(world.NoDataLoss, "%s-%d offset %d: %q %s, before it was %q", p.Topic, p.Number, offset, value, how, before)
	}
	at[offset] = value
}

// Spawn starts a client.
func (w *Load) Spawn(name string, f func(*Client)) {
	world.Runtime{Process: w.Clients}.Go(func() { f(w.NewClient(name)) })
}

// SortedKeys returns the keys of a map in order, as all that is done by them has to be.
func SortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// think is the longest pause between two requests of a client, in a world of pace 1.
const think = 700 * time.Millisecond

func (w *Load) Think() time.Duration { return think * time.Duration(w.TimeScale) }
