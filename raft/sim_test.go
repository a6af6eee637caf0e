package raft

import (
	crypto "crypto/rand"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"math/rand"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// recordingMachine records applied values and verifies the Machine call order.
type recordingMachine struct {
	last        uint64 // last appended index
	applied     []uint64
	index       uint64
	reclaimable uint64 // highest reclaimable index
}

func (m *recordingMachine) Append(index, _ uint64, _ []byte) error {
	if index > m.last+1 || index <= m.index {
		return fmt.Errorf("invalid append at %d: last index %d, applied %d", index, m.last, m.index)
	}
	m.last = index
	return nil
}

func (m *recordingMachine) Apply(index, _ uint64, data []byte) (any, error) {
	if index != m.index+1 || index > m.last {
		return nil, fmt.Errorf("apply %d after %d, appended %d", index, m.index, m.last)
	}

	m.index = index
	if index%7 == 0 && index > 20 {
		m.reclaimable = index - 20
	}
	if data != nil {
		m.applied = append(m.applied, binary.BigEndian.Uint64(data))
	}
	return len(m.applied), nil
}

// Reclaimable implements Reclaimer.
func (m *recordingMachine) Reclaimable() uint64 { return m.reclaimable }

func (m *recordingMachine) Snapshot() []byte {
	b := binary.BigEndian.AppendUint64(nil, m.index)
	b = binary.BigEndian.AppendUint64(b, m.reclaimable)
	for _, v := range m.applied {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

func (m *recordingMachine) Restore(b []byte) error {
	*m = recordingMachine{index: BootstrapPosition.Index, last: BootstrapPosition.Index}
	if b == nil {
		return nil
	}
	if len(b)%8 != 0 || len(b) < 16 {
		return errors.New("truncated snapshot")
	}
	m.index, m.reclaimable = binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
	m.last = m.index
	for b = b[16:]; len(b) > 0; b = b[8:] {
		m.applied = append(m.applied, binary.BigEndian.Uint64(b))
	}
	return nil
}

// member is a simulated replica and its disk. replica is nil while it is down.
type member struct {
	id      storage.ReplicaID
	disk    *memory.Store
	replica *Replica
	source  ChunkSource
	machine *recordingMachine
	queue   []storage.Append // submitted writes not yet reported
	durable int              // length of the durable prefix of queue
	removed bool             // never restarted

	// published is the longest sequence of applied values that readers could have observed. It
	// survives crashes, and excludes a restored snapshot until that snapshot is durable.
	published []uint64

	idleHeartbeats     []IdleHeartbeat   // nil unless idle
	deferredHeartbeats []*raftpb.Message // received but not yet stepped

	backlogs  []Backlog // of the last Ready
	confirmed uint64
	reads     []ReadState
}

// smallLimits are low enough to be reached frequently.
var smallLimits = Limits{CheckpointCount: 8, KeepEntries: 4, CacheBytes: 64, ChunkBytes: testChunkBytes}

// testChunkBytes is small enough that most snapshots require a download.
const testChunkBytes = 40

// simGroup simulates a Raft group on a network that drops, delays and reorders messages. Unsynced
// writes are lost in a crash.
type simGroup struct {
	t                  testing.TB
	rng                *rand.Rand
	compact            bool
	members            []*member
	network            []packet
	intercept          func(packet) bool          // if not nil, can take a packet instead of the network
	fullLinks          map[storage.ReplicaID]bool // members to which a leader may send no data
	dropChunkRequests  bool                       // stalls all downloads
	meanDowntimeSteps  int                        // mean steps until a crashed member restarts
	chunkRequests      int                        // total sent
	downloads          int                        // total completed
	acked              []uint64                   // values acknowledged by a leader
	next               uint64
	deferredHeartbeats int                                     // total deferred
	pending            map[storage.ReplicaID]map[uint64]uint64 // by leader and index: proposed values
	applied            map[uint64]string                       // first entry applied at each index

	readerPeriod  uint64 // values between toggles of follower reads; 0 disables them
	limits        Limits
	stalled       map[storage.ReplicaID]bool // members with stalled disks
	partitionSide map[storage.ReplicaID]bool // only members on the same side communicate
}

// packet is an in-flight Raft message, ChunkRequest or Chunk.
type packet struct {
	to      storage.ReplicaID
	payload any
}

// newEmptySimGroup returns a group without members. Every simGroup must be created here, so that
// seed determines the whole run, including the election timeouts.
func newEmptySimGroup(t testing.TB, seed int64) *simGroup {
	g := &simGroup{
		t:                 t,
		rng:               rand.New(rand.NewSource(seed)),
		meanDowntimeSteps: 20,
		limits:            smallLimits,
		fullLinks:         map[storage.ReplicaID]bool{},
		pending:           map[storage.ReplicaID]map[uint64]uint64{},
	}

	g.seedElectionTimeouts()
	return g
}

func newSimGroup(t testing.TB, seed int64, compact bool) *simGroup {
	return newSimGroupOfSize(t, 3, seed, compact)
}

// newSimGroupOfSize starts a group of n voters.
func newSimGroupOfSize(t testing.TB, n int, seed int64, compact bool) *simGroup {
	g := newEmptySimGroup(t, seed)
	g.compact = compact
	g.meanDowntimeSteps = 20 + 180*int(seed%2)
	g.readerPeriod = uint64(seed%3) * 8

	ids := make([]storage.ReplicaID, n)
	for i := range ids {
		ids[i] = storage.ReplicaID(i + 1)
	}

	for _, id := range ids {
		g.start(g.addMember(Bootstrap(7, id, ids, nil)))
	}
	return g
}

// seedElectionTimeouts makes etcd/raft's timeouts deterministic by replacing crypto/rand.Reader.
// Simulations therefore must not run in parallel.
func (g *simGroup) seedElectionTimeouts() {
	before := crypto.Reader
	crypto.Reader = rand.New(rand.NewSource(g.rng.Int63()))
	g.t.Cleanup(func() { crypto.Reader = before })
}

// checkApplied verifies that all members apply the same entry at each index.
func (g *simGroup) checkApplied(m *member, a Applied) {
	if g.applied == nil {
		g.applied = map[uint64]string{}
	}
	entry := fmt.Sprintf("term %d, %x", a.Term, a.Data)
	if first, ok := g.applied[a.Index]; ok && first != entry {
		g.t.Fatalf("replica %d at index %d: applied %s, but another replica applied %s", m.id, a.Index, entry, first)
	}
	g.applied[a.Index] = entry
}

// addMember adds a stopped member whose disk contains a.
func (g *simGroup) addMember(a storage.Append) *member {
	m := &member{id: a.State.Replica, disk: memory.New()}
	g.write(m, a)
	g.members = append(g.members, m)
	return m
}

func (g *simGroup) write(m *member, a storage.Append) {
	if err := m.disk.Write([]storage.Append{a}); err != nil {
		g.t.Fatalf("replica %d: %v", m.id, err)
	}
}

// storedState returns the member's persisted state.
func (g *simGroup) storedState(m *member) storage.State {
	all, err := m.disk.Replicas()
	if err != nil {
		g.t.Fatalf("replica %d: list the stored states: %v", m.id, err)
	}
	if len(all) != 1 {
		g.t.Fatalf("replica %d: got stored states %+v, want exactly one", m.id, all)
	}
	return all[0]
}

func (g *simGroup) start(m *member) {
	m.machine, m.source = &recordingMachine{}, ChunkSource{ChunkBytes: testChunkBytes}
	checkpoint, err := m.disk.Checkpoint(m.id)
	if err != nil {
		g.t.Fatalf("replica %d: %v", m.id, err)
	}

	r, err := Open(Config{
		State: g.storedState(m), Checkpoint: checkpoint, Entries: m.disk, Machine: m.machine, Compact: g.compact,
		SyncCommit: g.compact, Limits: g.limits,
		HasRoom:    func(to storage.ReplicaID, _ int) bool { return !g.fullLinks[to] },
		HasReaders: func() bool { return g.readerPeriod > 0 && g.next/g.readerPeriod%2 == 0 },
	})
	if err != nil {
		g.t.Fatalf("open replica %d: %v", m.id, err)
	}

	m.replica = r
	g.pending[m.id] = map[uint64]uint64{}
}

func (g *simGroup) crash(m *member) {
	m.replica, m.queue, m.durable, m.idleHeartbeats, m.deferredHeartbeats = nil, nil, 0, nil, nil
}

// processReady calls Ready on m, queues its messages and writes, and checks its applied entries.
func (g *simGroup) processReady(m *member) {
	fx, err := m.replica.Ready()
	if err != nil {
		g.t.Fatalf("replica %d: %v", m.id, err)
	}
	m.confirmed = max(m.confirmed, fx.Confirmed)
	m.reads = append(m.reads, fx.Reads...)

	for _, msg := range fx.Messages {
		g.send(packet{storage.ReplicaID(msg.GetTo()), msg})
	}
	g.chunkRequests += len(fx.ChunkRequests)
	for _, p := range fx.ChunkRequests {
		g.network = append(g.network, packet{p.To, p})
	}

	m.queue = append(m.queue, fx.Writes...)
	if m.replica.Status().Role != Leader {
		clear(g.pending[m.id])
	}

	for _, a := range fx.Applied {
		g.checkApplied(m, a)
		if v, ok := g.pending[m.id][a.Index]; ok && a.Data != nil && binary.BigEndian.Uint64(a.Data) == v {
			g.acked = append(g.acked, v)
		}
	}

	if !m.replica.Restoring() && len(m.machine.applied) > len(m.published) {
		m.published = m.machine.applied // append-only: Restore allocates a new slice
	}
	if g.compact && len(fx.Applied) > 0 {
		if applied, stored := m.replica.Status().Applied, g.storedState(m).Commit; applied > stored {
			g.t.Fatalf("replica %d applied index %d, but would restart at commit index %d", m.id, applied, stored)
		}
	}

	m.idleHeartbeats = m.replica.IdleHeartbeats()

	m.backlogs = fx.Backlogs
	if g.grantBacklogs(m) {
		g.processReady(m)
	}
}

// grantBacklogs grants one message to each backlog whose link is not full, and reports whether
// there is any.
func (g *simGroup) grantBacklogs(m *member) (granted bool) {
	for _, b := range m.backlogs {
		if !g.fullLinks[b.To] {
			m.replica.GrantBacklog(b.To, 1)
			granted = true
		}
	}
	return granted
}

func (g *simGroup) send(p packet) {
	if g.intercept == nil || !g.intercept(p) {
		g.network = append(g.network, p)
	}
}

// step performs one random action.
func (g *simGroup) step(faults bool) {
	if !faults {
		clear(g.fullLinks)
	}

	m := g.members[g.rng.Intn(len(g.members))]
	if m.replica == nil {
		if !m.removed && (!faults || g.rng.Intn(g.meanDowntimeSteps) == 0) {
			g.start(m)
		}
		return
	}

	switch p := g.rng.Intn(1000); {
	case p < 50:
		g.tick(m)
	case p < 600:
		g.deliver(faults)
		return
	case p < 850 && g.stalled[m.id]:
	case p < 700 && m.durable < len(m.queue):
		g.persistNextWrite(m)
	case p < 850:
		g.sync(m)
	case p < 990 && faults:
		g.propose(m)
	case p <= 991 && faults:
		g.crash(m)
		return
	case p >= 996 && faults:
		g.fullLinks[m.id] = p == 999 // a quarter of the time
	case p == 993 && faults && m.replica.Status().Role == Leader:
		m.replica.TransferLeadership(storage.ReplicaID(1 + g.rng.Intn(len(g.members))))
	}
	g.processReady(m)
}

func (g *simGroup) deliver(faults bool) {
	if len(g.network) == 0 {
		return
	}

	i := 0
	if faults && g.rng.Intn(4) == 0 {
		i = g.rng.Intn(len(g.network))
	}
	p := g.network[i]
	g.network = append(g.network[:i:i], g.network[i+1:]...)
	if faults && g.rng.Intn(40) == 0 {
		g.network = append(g.network, p) // duplicate
	}

	if g.crossesPartition(p) {
		return
	}
	to := g.members[p.to-1]
	_, isChunkRequest := p.payload.(*ChunkRequest)
	undeliverable := to.replica == nil || isChunkRequest && g.dropChunkRequests
	if undeliverable || faults && g.rng.Intn(30) == 0 {
		return
	}

	if err := g.receivePacket(to, p.payload); err != nil {
		g.t.Fatalf("replica %d: %v", to.id, err)
	}
	g.processReady(to)
}

// crossesPartition reports whether a network partition drops p. Chunks have no sender field and
// always pass.
func (g *simGroup) crossesPartition(p packet) bool {
	switch m := p.payload.(type) {
	case *raftpb.Message:
		return g.partitionSide[storage.ReplicaID(m.GetFrom())] != g.partitionSide[p.to]
	case *ChunkRequest:
		return g.partitionSide[m.From] != g.partitionSide[p.to]
	}
	return false
}

// receivePacket dispatches a packet's payload to a member.
func (g *simGroup) receivePacket(to *member, payload any) error {
	switch m := payload.(type) {
	case *raftpb.Message:
		if g.handleIdleHeartbeat(to, m) {
			return nil
		}
		return to.replica.Step(m)
	case *Chunk:
		received := *m
		received.Entries = nil
		for _, e := range m.Entries {
			received.Entries = append(received.Entries, proto.CloneOf(e))
		}

		return to.replica.ReceiveChunk(&received)
	case *ChunkRequest:
		request := *m
		to.replica.RenewLogPin(request.From, request.Next)
		if position := to.source.HandleRequest(&request); position != nil {
			g.send(packet{position.To, position})
		}

		for to.source.HasPending() {
			c, _, err := to.source.Next(to.disk)
			if err != nil {
				return err
			}
			g.send(packet{c.To, c})
		}
	}
	return nil
}

// persistNextWrite writes the next queued write to disk without notifying the replica.
func (g *simGroup) persistNextWrite(m *member) {
	a := m.queue[m.durable]
	if a.State.Generation > g.storedState(m).Generation && len(a.Entries) == 0 {
		g.downloads++
	}
	g.write(m, a)
	m.durable++
}

// sync persists the oldest queued write if necessary and calls Written.
func (g *simGroup) sync(m *member) {
	if len(m.queue) == 0 {
		return
	}
	if m.durable == 0 {
		g.persistNextWrite(m)
	}

	m.queue, m.durable = m.queue[1:], m.durable-1
	if err := m.replica.Written(); err != nil {
		g.t.Fatalf("replica %d: %v", m.id, err)
	}
}

// syncAll completes m's writes, including those that result from the completions.
func (g *simGroup) syncAll(m *member) {
	for len(m.queue) > 0 {
		g.sync(m)
		g.processReady(m)
	}
}

// mustStep delivers the messages to m as one batch, without calling Ready.
func (g *simGroup) mustStep(m *member, messages ...*raftpb.Message) {
	g.t.Helper()
	for _, msg := range messages {
		if err := m.replica.Step(msg); err != nil {
			g.t.Fatalf("replica %d: step %v: %v", m.id, msg.GetType(), err)
		}
	}
}

var roleNames = map[Role]string{Follower: "follower", Candidate: "candidate", Leader: "leader", Learner: "learner"}

// requireRole ends the test unless m has the role.
func (g *simGroup) requireRole(m *member, want Role) {
	g.t.Helper()
	if got := m.replica.Status().Role; got != want {
		g.t.Fatalf("replica %d is a %s, want a %s; all replicas: %+v", m.id, roleNames[got], roleNames[want],
			g.states())
	}
}

func (g *simGroup) propose(m *member) {
	if m.replica.Status().Role != Leader {
		return
	}

	var data [][]byte
	for range 1 + g.rng.Intn(3) {
		g.next++
		data = append(data, binary.BigEndian.AppendUint64(nil, g.next))
	}

	first, ok := m.replica.Propose(data...)
	if !ok {
		return
	}
	for i, d := range data {
		g.pending[m.id][first+uint64(i)] = binary.BigEndian.Uint64(d)
	}
}

// heal runs without faults until all members converge, then verifies their state.
func (g *simGroup) heal() {
	for range 200_000 {
		g.step(false)
		if g.converged() {
			g.checkAcked()
			return
		}
	}
	g.t.Fatalf("group did not converge: %v", g.states())
}

func (g *simGroup) converged() bool {
	for _, m := range g.members {
		if m.replica == nil || m.machine.index != g.members[0].machine.index ||
			m.replica.Status().Last != m.machine.index || len(m.queue) > 0 {
			return false
		}
	}
	return true
}

func (g *simGroup) states() (s []Status) {
	for _, m := range g.members {
		if m.replica != nil {
			s = append(s, m.replica.Status())
		}
	}
	return s
}

// checkLogs verifies that the stored logs match and that only reclaimable entries were deleted.
func (g *simGroup) checkLogs() {
	var from, last uint64
	for _, m := range g.members {
		s := g.storedState(m)
		from, last = max(from, s.Start.Index), s.Last.Index
		if !g.compact && s.Start.Index > max(m.machine.reclaimable, BootstrapPosition.Index) {
			g.t.Fatalf("replica %d: log start %d exceeds reclaimable index %d",
				m.id, s.Start.Index, m.machine.reclaimable)
		}
	}
	if from == last {
		return
	}

	var first string
	for _, m := range g.members {
		entries, err := m.disk.Entries(m.id, from+1, last+1, 1<<40)
		if err != nil {
			g.t.Fatalf("replica %d: %v", m.id, err)
		}

		var log string
		for _, e := range entries {
			log += fmt.Sprintf("%d/%d %v %x\n", e.GetIndex(), e.GetTerm(), e.GetType(), e.Data)
		}
		if first == "" {
			first = log
		}
		if log != first {
			g.t.Fatalf("the logs of replicas 1 and %d differ:\n%s\n%s", m.id, first, log)
		}
	}
}

// checkAcked verifies that every member applied each acknowledged value exactly once.
func (g *simGroup) checkAcked() {
	for _, m := range g.members {
		if fmt.Sprint(m.machine.applied) != fmt.Sprint(g.members[0].machine.applied) {
			g.t.Fatalf("replica %d applied %v, want the first member's %v",
				m.id, m.machine.applied, g.members[0].machine.applied)
		}
	}
	g.checkLogs()

	have := map[uint64]int{}
	for _, v := range g.members[0].machine.applied {
		have[v]++
	}
	for _, v := range g.acked {
		if have[v] != 1 {
			g.t.Fatalf("acknowledged value %d was applied %d times, want 1", v, have[v])
		}
	}
}

// newDisk returns a store containing a.
func newDisk(t testing.TB, a storage.Append) *memory.Store {
	t.Helper()
	s := memory.New()
	if err := s.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
	return s
}

var firstSeed = flag.Int64("seed", 0, "first seed for the randomized simulations")

// seeds yields n consecutive seeds starting at the -seed flag.
func seeds(n int64) func(yield func(int64) bool) {
	return func(yield func(int64) bool) {
		for seed := *firstSeed; seed < *firstSeed+n; seed++ {
			if !yield(seed) {
				return
			}
		}
	}
}
