package raft

import (
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// TestWhatIsTrueMayBeToldAtAnyTime draws whole terms, where other worlds draw steps: who is elected
// by whom, whom its entries reach, whose disk stalls. Entries that were replaced on some replicas
// are then often committed after all (figure 8 of the Raft paper), so that a disk says one thing
// and raft's log another. After each term replicas are told what is committed, as a late answer
// about a vote would. No two of them ever apply different entries at an index.
func TestWhatIsTrueMayBeToldAtAnyTime(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs 600 simulations")
	}
	misleading := 0
	for seed := range seeds(600) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			w := newTerms(t, seed)
			for range 12 {
				w.term()
				w.tellAll()
			}
			w.stalled = nil
			w.heal()
			misleading += w.misleading
		})
	}
	t.Logf("%d times a disk held what was told, and raft's log something else", misleading)
	if misleading < 10 {
		t.Fatal("that proves little")
	}
}

// terms is a world of five whose leaders follow one another.
type terms struct {
	*scene
	misleading int // hints that the disk agreed with, while it was to be truncated
}

func newTerms(t *testing.T, seed int64) *terms {
	w := &terms{scene: newScene(t)}
	w.rng, w.naps, w.limits = rand.New(rand.NewSource(seed)), 1, Limits{MessageBytes: 1}
	w.seeded()
	for _, m := range w.members {
		w.start(m)
	}
	return w
}

// other draws a member that is not m.
func (w *terms) other(m *member) *member {
	return w.members[(int(m.id)+w.rng.Intn(len(w.members)-1))%len(w.members)]
}

// writing returns the members whose disks do not stall.
func (w *terms) writing() (all []uint64) {
	for _, m := range w.members {
		if !w.stalled[m.id] {
			all = append(all, uint64(m.id))
		}
	}
	return all
}

// term has somebody stand for election. If it is elected it is heard by all whose disks write, or
// by one alone, whose disk may stall from then on.
func (w *terms) term() {
	m := w.members[w.rng.Intn(len(w.members))]
	delete(w.stalled, m.id) // a vote waits for the disk
	w.run(among())
	hearers := w.writing()
	if !w.stand(m.id, hearers...) {
		return
	}
	if w.rng.Intn(3) > 0 {
		one := w.other(m)
		w.stalled[one.id] = w.stalled[one.id] || len(hearers) > 3 && w.rng.Intn(2) == 0
		hearers = []uint64{uint64(m.id), uint64(one.id)}
	}
	w.world.propose(m)
	w.settle(m)
	w.time(4, among(hearers...), m.id)
	if w.rng.Intn(2) == 0 {
		w.crash(m)
		w.start(m)
	}
}

// tellAll tells every member of one entry that somebody has applied, and has all be alone for as
// long as it takes them to believe that.
func (w *terms) tellAll() {
	for _, m := range w.members {
		news := slices.DeleteFunc(slices.Sorted(maps.Keys(w.applied)), func(i uint64) bool {
			return i <= m.replica.commit() || i > m.replica.Status().Last
		})
		m.replica.ForgetLeader()
		if len(news) > 0 {
			w.tell(m, news[w.rng.Intn(len(news))])
		}
		w.time(2*m.replica.limits.ElectionTicks, among(), m.id)
	}
}

func (w *terms) tell(m *member, index uint64) {
	var term uint64
	if _, err := fmt.Sscanf(w.applied[index], "term %d", &term); err != nil {
		w.t.Fatal(err)
	}
	if onDisk, err := m.replica.log.Term(index); err == nil && onDisk == term && slices.ContainsFunc(m.queue, func(a storage.Append) bool {
		return len(a.Entries) > 0 && a.Entries[0].GetIndex() <= index
	}) {
		w.misleading++
	}
	err := m.replica.Step(&raftpb.Message{
		Type: raftpb.MsgPreVoteResp.Enum(), From: new(uint64(w.other(m).id)), To: new(uint64(m.id)), Term: new(m.replica.term()),
		Reject: new(true), Commit: new(index), LogTerm: new(term),
	})
	if err != nil {
		w.t.Fatalf("replica %d: %v", m.id, err)
	}
	w.settle(m)
}
