package partition

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// simEntry is a simulated log entry. Element i of a log has index i+1.
type simEntry struct {
	term uint64
	data []byte
}

// simReplica is a partition with a minimal model of Raft replication and commit.
type simReplica struct {
	p          *Partition
	term       uint64
	isLeader   bool
	log        []simEntry
	commit     int
	match      map[*simReplica]int // follower match indexes, on a leader
	checkpoint []byte              // snapshot restored after a crash
	stable     int64               // last stable offset at the previous check
	waiting    []*pendingAck
}

// pendingAck is a staged request that awaits commit.
type pendingAck struct {
	req *request
	at  Staged
}

// request is a batch that its client retries until it is acknowledged.
type request struct {
	sent  batchSpec
	acked bool
	at    int64 // acknowledged offset
}

// client is an idempotent producer with at most five requests that are not acknowledged.
type client struct {
	id   int64
	next int32
	sent []*request

	clientTxnState // zero for non-transactional clients
}

// simGroup simulates three replicas with elections, message loss, dropped proposals, truncations
// and crashes.
type simGroup struct {
	t        *rapid.T
	replicas []*simReplica
	clients  []*client
	states   map[uint64][]byte // snapshot of the first replica to apply each index
	healing  bool              // transactions end as soon as they can
}

func newSimGroup(t *rapid.T) *simGroup {
	w := &simGroup{t: t, states: map[uint64][]byte{}}
	for range 3 {
		w.replicas = append(w.replicas, &simReplica{p: New(Limits{EntryBytes: 300, Aborted: 3})})
	}
	for id := range int64(4) {
		w.clients = append(w.clients, &client{id: id, clientTxnState: clientTxnState{version: int8(max(id-1, 0))}})
	}
	return w
}

// uniformByte generates uniform values in [0, 256). rapid's ranges favor small values, with which
// the simulation makes little progress.
var uniformByte = rapid.Custom(func(t *rapid.T) int {
	v := 0
	for range 8 {
		v *= 2
		if rapid.Bool().Draw(t, "bit") {
			v++
		}
	}
	return v
})

// drawInt returns a value in [0, n). n must be at most 256.
func (g *simGroup) drawInt(n int, label string) int { return uniformByte.Draw(g.t, label) * n / 256 }

func (g *simGroup) drawReplica(label string) *simReplica { return g.replicas[g.drawInt(3, label)] }

// leader returns the latest leader, occasionally a stale leader, or nil.
func (g *simGroup) leader() *simReplica {
	var leader *simReplica
	for _, h := range g.replicas {
		if h.isLeader && (leader == nil || h.term > leader.term || g.drawInt(8, "old leader") == 0) {
			leader = h
		}
	}
	return leader
}

func (r *simReplica) lastTerm() uint64 {
	if len(r.log) == 0 {
		return 0
	}
	return r.log[len(r.log)-1].term
}

// append puts an entry into a host's log at position at.
func (g *simGroup) append(h *simReplica, at int, e simEntry) {
	h.log = append(h.log[:at], e)
	if err := h.p.Append(uint64(at+1), e.term, e.data); err != nil {
		g.t.Fatal(err)
	}
}

// elect makes c the leader if its log is at least as up to date as voter's.
func (g *simGroup) elect(c, voter *simReplica) {
	lagging := c.lastTerm() < voter.lastTerm() || c.lastTerm() == voter.lastTerm() && len(c.log) < len(voter.log)
	if c == voter || lagging {
		return
	}

	term := max(c.term, voter.term) + 1
	g.becomeFollower(voter, term)
	g.becomeFollower(c, term)
	c.isLeader, c.match = true, map[*simReplica]int{}
	g.append(c, len(c.log), simEntry{term: term})
	c.p.BecomeLeader(term)
}

// becomeFollower moves h to a newer term and drops its pending acknowledgements.
func (g *simGroup) becomeFollower(h *simReplica, term uint64) {
	h.term, h.isLeader, h.waiting = term, false, nil
	h.p.BecomeFollower()
}

// replicate copies the leader's log up to index upto, and its commit index, to a follower.
func (g *simGroup) replicate(l, f *simReplica, upto int) {
	if l == f || !l.isLeader || l.term < f.term {
		return
	}
	if l.term > f.term {
		g.becomeFollower(f, l.term)
	}

	same := 0
	for same < len(f.log) && same < len(l.log) && f.log[same].term == l.log[same].term {
		same++
	}
	for i := same; i < upto; i++ {
		g.append(f, i, l.log[i])
	}

	l.match[f] = max(l.match[f], upto)
	g.advanceCommit(l)
	if upto >= same {
		f.commit = max(f.commit, min(l.commit, upto))
	}
}

// advanceCommit commits the highest quorum-replicated entry of the leader's term.
func (g *simGroup) advanceCommit(l *simReplica) {
	for _, n := range l.match {
		if n > l.commit && l.log[n-1].term == l.term {
			l.commit = n
		}
	}
}

// propose appends the leader's staged entries, or discards them if drop is set.
func (g *simGroup) propose(l *simReplica, drop bool) {
	entries := l.p.TakeStagedEntries()
	if drop {
		l.p.DiscardStagedEntries()
		l.waiting = nil
		return
	}

	for _, data := range entries {
		g.append(l, len(l.log), simEntry{term: l.term, data: bytes.Clone(data)})
		l.p.Recycle(data)
	}
}

// produce sends a new request or retries recent requests. Like Kafka clients, it sends
// unacknowledged requests in order.
func (g *simGroup) produce(c *client, l *simReplica) {
	switch {
	case g.endTransaction(c):
	case c.unacknowledged() < maxRecentBatches && g.drawInt(3, "new") > 0:
		n := 1 + g.drawInt(3, "records")
		value := fmt.Sprintf("%d/%d/%d", c.id, c.epoch, c.next)
		c.sent = append(c.sent, &request{sent: batchSpec{
			producer:      c.id,
			epoch:         c.epoch,
			seq:           c.next,
			records:       n,
			time:          int64(len(c.sent)),
			value:         value,
			transactional: c.version > 0,
		}})
		c.next += int32(n)
	}

	upto := len(c.sent) - g.drawInt(min(maxRecentBatches, len(c.sent)+1), "requests")
	g.sendAll(c, c.sent[:upto], l)
}

// sendAll sends the unacknowledged requests in order and randomly duplicates acknowledged requests.
func (g *simGroup) sendAll(c *client, requests []*request, l *simReplica) {
	for i, r := range requests {
		known := r.acked && i >= len(c.sent)-maxRecentBatches && c.mayRepeat(r)
		if known && rapid.Bool().Draw(g.t, "again") || !r.acked {
			g.send(c, r, l)
		}
	}
}

func (g *simGroup) send(c *client, r *request, l *simReplica) {
	at, err := l.stage(r.sent, c.version)
	if err != nil {
		if g.hasHighestTerm(l) && !r.acked {
			g.t.Fatalf("%q was rejected: %v", r.sent.value, err)
		}
		// A stale leader may lack batches that were already acknowledged.
		return
	}
	l.waiting = append(l.waiting, &pendingAck{req: r, at: at})
	g.ackCommitted(l)
}

func (g *simGroup) hasHighestTerm(l *simReplica) bool {
	for _, h := range g.replicas {
		if h.term > l.term {
			return false
		}
	}
	return true
}

// ackCommitted acknowledges the pending requests below the high watermark.
func (g *simGroup) ackCommitted(l *simReplica) {
	left := l.waiting[:0]
	for _, p := range l.waiting {
		if p.at.EndOffset > l.p.HighWatermark() {
			left = append(left, p)
			continue
		}
		if p.req.acked && p.req.at != p.at.BaseOffset && p.req.sent.marker == nil {
			g.t.Fatalf("%q was acknowledged at %d and then at %d", p.req.sent.value, p.req.at, p.at.BaseOffset)
		}
		p.req.acked, p.req.at = true, p.at.BaseOffset
	}
	l.waiting = left
}

// apply applies h's entries up to index upto and compares each resulting state across replicas.
func (g *simGroup) apply(h *simReplica, upto int) {
	for i := int(h.p.index); i < upto; i++ {
		before := h.p.HighWatermark()
		result, err := h.p.Apply(uint64(i+1), h.log[i].term, h.log[i].data)
		if err != nil {
			g.t.Fatal(err)
		}
		applied := result.(Applied)
		if applied.Next < before {
			g.t.Fatalf("entry %d: the high watermark decreased from %d to %d", i+1, before, applied.Next)
		}
		if applied.Next != h.p.HighWatermark() {
			g.t.Fatalf("entry %d: Applied.Next = %v, want %v", i+1, applied.Next, h.p.HighWatermark())
		}
		if applied.Start != h.p.Start() {
			g.t.Fatalf("entry %d: Applied.Start = %v, want %v", i+1, applied.Start, h.p.Start())
		}

		g.checkTxnState(h)
		state := h.p.Snapshot()
		if first, ok := g.states[h.p.index]; ok && !bytes.Equal(first, state) {
			g.t.Fatalf("two replicas differ at entry %d: got snapshot %x, want %x", h.p.index, state, first)
		}
		g.states[h.p.index] = state

		if g.drawInt(4, "checkpoint") == 0 {
			h.checkpoint = state
		}
	}

	if h.isLeader {
		g.ackCommitted(h)
	}
}

// crash restarts h from its checkpoint and log.
func (g *simGroup) crash(h *simReplica) {
	h.p = New(Limits{EntryBytes: 300, Aborted: 3})
	if err := h.p.Restore(h.checkpoint); err != nil {
		g.t.Fatal(err)
	}
	h.isLeader, h.waiting = false, nil
	stable := h.stable
	h.stable = 0

	for i := int(h.p.index); i < len(h.log); i++ {
		if err := h.p.Append(uint64(i+1), h.log[i].term, h.log[i].data); err != nil {
			g.t.Fatal(err)
		}
	}

	g.apply(h, h.commit)
	g.checkTxnState(h)
	if h.stable < stable {
		g.t.Fatalf("the last stable offset was %d, and is %d after a crash", stable, h.stable)
	}
}

func (g *simGroup) step() {
	l := g.leader()
	if l == nil || g.drawInt(40, "elect") == 0 {
		g.elect(g.drawReplica("candidate"), g.drawReplica("voter"))
		return
	}

	switch action := g.drawInt(100, "action"); {
	case action < 30:
		g.produce(g.clients[g.drawInt(len(g.clients), "client")], l)
	case action < 50:
		g.propose(l, g.drawInt(12, "drop") == 0)
	case action < 70:
		g.replicate(l, g.drawReplica("follower"), len(l.log)-g.drawInt(min(3, len(l.log)+1), "lag"))
	case action < 74:
		g.trim(l)
	case action < 77:
		g.stageClock(l)
	case action < 97:
		h := g.drawReplica("applier")
		g.apply(h, max(h.commit-g.drawInt(3, "short"), int(h.p.index)))
	default:
		g.crash(g.drawReplica("crashed"))
	}
}

// stageClock stages a clock entry, if due, at a random time whose jitter is well below the producer
// expiration.
func (g *simGroup) stageClock(l *simReplica) {
	const expiration = 1 << 20
	if now := 1<<30 + int64(uniformByte.Draw(g.t, "clock"))<<10; l.p.ClockDue(now, expiration) {
		l.p.StageClock(now, expiration)
	}
}

func (g *simGroup) trim(l *simReplica) {
	to := l.p.HighWatermark() - int64(g.drawInt(10, "trim"))
	if _, _, err := l.p.StageTrim(max(to, 0)); err != nil {
		g.t.Fatal(err)
	}
}

// heal elects a leader, completes all requests and brings every replica up to date.
func (g *simGroup) heal() *simReplica {
	g.healing = true

	// The replica with the most recent log can win every vote.
	best := g.replicas[0]
	for _, h := range g.replicas[1:] {
		if h.lastTerm() > best.lastTerm() || h.lastTerm() == best.lastTerm() && len(h.log) > len(best.log) {
			best = h
		}
	}
	for _, h := range g.replicas {
		g.elect(best, h)
	}

	for range 2 { // First complete pending batches, then transaction markers.
		for _, c := range g.clients {
			g.sendAll(c, c.sent, best)
		}
		g.propose(best, false)
		for range 2 {
			for _, h := range g.replicas {
				g.replicate(best, h, len(best.log))
				g.apply(h, h.commit)
			}
		}
		for _, c := range g.clients {
			g.endTransaction(c)
		}
	}
	return best
}

// Under any leader changes, committed offsets are contiguous, acknowledged batches appear exactly
// once, in order and at their acknowledged offsets, and replicas at the same index have identical
// state, even after a restore.
func TestSimLeaderChangesPreserveLog(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		w := newSimGroup(t)
		for range 50 + 2*uniformByte.Draw(t, "steps") {
			w.step()
		}

		h := w.heal()
		w.checkCommittedLog(h)
		w.checkTransactions(h)
	})
}
