package nodehealth

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// RoundInterval is the time between calls of Machine.Round.
const RoundInterval = 200 * time.Millisecond

// rounds is a duration that excludes pauses of the local process.
type rounds int64

func (r rounds) duration() time.Duration { return time.Duration(r) * RoundInterval }

const (
	second = rounds(time.Second / RoundInterval)

	reportInterval rounds = 2
	checkInterval         = second // of the disk, bulk and link conditions
	isolatedAfter         = 2 * second
	failoverPeriod        = 10 * second // see View.FailingOver

	// maxRejection is the time for which a healthy node may reject clients, as it does while it
	// applies a startup file. It is below minHoldDown, so that no leadership returns to a restarted
	// node first.
	maxRejection = minHoldDown - reportInterval

	// A late round adds latePenalty to the load, and any other round subtracts one. The node is
	// overloaded above latePenalty, so a single pause is not overload.
	latePenalty = second
	maxLoad     = 5 * second

	// A round whose timer is late by starvedLateness adds starvationPenalty to the starvation, and any
	// other round subtracts one. Starvation thus grows if over a tenth of the rounds are late.
	starvedLateness          = 50 * time.Millisecond
	starvationPenalty rounds = 9
	starvedAbove             = 5 * starvationPenalty
	maxStarvation            = 30 * second
)

// Input is the local state at the start of a round.
type Input struct {
	Members    []metadata.NodeID   // all other nodes of the cluster
	Meta       *metadata.Partition // the metadata Raft group; nil if unknown
	MetaLeader metadata.NodeID     // -1 if unknown or down
	// Late is true if the node is short of CPU time: it has missed a round, or its actors are waiting.
	Late bool
	// TimerLateness is the time by which the round started after it was due.
	TimerLateness time.Duration
	// Fault describes a local component that has stopped working, or is "".
	Fault string
	// Rejection specifies the clients that the node rejects for a reason other than stale metadata.
	Rejection Rejection
	// DiskWait is the age of the oldest write in flight. DiskLatency is the duration of the last probe
	// write, or the age of the probe write in flight if that is greater.
	DiskWait, DiskLatency time.Duration
	// HasStalledLeader reports whether a local leader has stopped applying its entries.
	HasStalledLeader func() bool
}

// Actions is the work that the caller must do after a round.
type Actions struct {
	SendReport bool              // to all connected peers
	ProbeBulk  bool              // send a bulk frame to all connected peers
	ProbeDisk  bool              // start a probe write, unless one is in flight
	Reconnect  []metadata.NodeID // replace the connections to these peers
}

// Machine derives the health of all nodes from one node's observations. It is not safe for
// concurrent use.
//
// Raft does not detect every fault. Its heartbeats need neither the disk nor the bulk connection,
// so a leader with a hung disk or blocked replication traffic can retain partitions that accept no
// writes. Separate detectors for such faults contradict each other: one can fence a healthy node
// because another lets a badly connected metadata leader continue. One machine therefore makes all
// of these decisions (ADR 6).
//
// It counts rounds instead of reading a clock, because a paused node would otherwise blame its
// peers for the silence. Each node finds its own faults by comparing itself with the reports of its
// peers. Leaving that to the metadata leader would make failover depend on the metadata quorum and
// on that leader's links.
type Machine struct {
	self  metadata.NodeID
	peers []*peer // members and connected nodes, sorted by ID
	now   rounds
	input Input // of the latest round

	load          rounds
	starvation    rounds
	cutOffFor     rounds
	rejectingFor  rounds
	failoverUntil rounds
	stopping      bool

	disk, bulk, link         condition
	probingDisk, probingBulk bool
	lag                      metadataLag
	yieldsTo                 metadata.NodeID // the other end of the broken link, while link is active
}

// NewMachine returns the state of a healthy node without connections.
func NewMachine(self metadata.NodeID) *Machine {
	return &Machine{
		self: self, input: Input{MetaLeader: -1},
		disk: condition{checksToSet: 5, checksToClear: 10},
		bulk: condition{checksToSet: 4, checksToClear: 3},
		link: condition{checksToSet: 3, checksToClear: 3},
	}
}

func (m *Machine) search(id metadata.NodeID) (index int, found bool) {
	return slices.BinarySearchFunc(m.peers, id, func(p *peer, id metadata.NodeID) int { return cmp.Compare(p.id, id) })
}

// peer returns the state of a node. Round discards it unless the node is a member or connected.
func (m *Machine) peer(id metadata.NodeID) *peer {
	i, found := m.search(id)
	if !found {
		m.peers = slices.Insert(m.peers, i, &peer{id: id, since: m.now, backoff: backoff{hold: minHoldDown}})
	}
	return m.peers[i]
}

// update applies a change to a peer and reports whether its state changed.
func (m *Machine) update(p *peer, change func()) bool {
	before := p.state()
	change()
	after := p.state()

	if (before == Down) != (after == Down) {
		p.since = m.now
	}

	switch {
	case before == after:
		return false
	case before == Healthy:
		p.backoff.onOutage(p.stopping)
		m.expectFailover()
	case after == Healthy:
		p.backoff.onRecovery()
	}
	return true
}

func (m *Machine) expectFailover() { m.failoverUntil = m.now + failoverPeriod }

// SetConnected records that the connection to a peer was established or closed. A peer without a
// connection is down immediately.
func (m *Machine) SetConnected(id metadata.NodeID, connected bool) {
	p := m.peer(id)
	m.update(p, func() {
		p.connected = connected
		p.silentFor = 0
		p.report = nil

		// A shutdown announcement survives the disconnect, so that the outage counts as graceful and
		// does not lengthen the hold-down.
		if connected {
			p.stopping = false
		}
	})
}

// ObserveControl records control traffic from a peer, and reports whether its state changed.
func (m *Machine) ObserveControl(from metadata.NodeID) bool {
	p := m.peer(from)
	return m.update(p, func() {
		p.silentFor = 0
		p.suspected = false
	})
}

// ObserveBulk records a frame of replication traffic from a peer.
func (m *Machine) ObserveBulk(from metadata.NodeID) {
	p := m.peer(from)
	p.bulkReceived++
	p.bulkReceivedAt = m.now
}

// ObserveReport records a peer's report, and reports whether its state changed. It retains r.
func (m *Machine) ObserveReport(from metadata.NodeID, r *Report) bool {
	p := m.peer(from)

	// The peer has lost a link. It can still look healthy from here, although the groups that
	// depend on that link are about to hold elections.
	if p.report != nil && r.rank.reached < p.report.rank.reached {
		m.expectFailover()
	}

	p.stopping = p.stopping || r.stopping
	return m.update(p, func() {
		p.report = r
		p.reportedAt = m.now
	})
}

// ObserveShutdown records that the local node or a peer has begun a graceful shutdown.
func (m *Machine) ObserveShutdown(id metadata.NodeID) {
	if id == m.self {
		m.stopping = true
	} else {
		m.peer(id).stopping = true
	}
}

// Round advances time by one round. The caller must not make up for missed rounds.
func (m *Machine) Round(in Input) (actions Actions) {
	m.now++
	m.input = in

	if in.Late {
		m.load = min(m.load+latePenalty, maxLoad)
	} else {
		m.load = max(m.load-1, 0)
	}
	if in.TimerLateness >= starvedLateness {
		m.starvation = min(m.starvation+starvationPenalty, maxStarvation)
	} else {
		m.starvation = max(m.starvation-1, 0)
	}

	m.setMembers(in.Members)
	for _, p := range m.peers {
		if m.advancePeer(p) {
			actions.Reconnect = append(actions.Reconnect, p.id)
		}
	}

	m.cutOffFor++
	if !m.isCutOff() {
		m.cutOffFor = 0
	}

	if in.Rejection != RejectsNone {
		m.rejectingFor++
	} else {
		m.rejectingFor = 0
	}

	if m.now%checkInterval == 0 {
		m.checkDisk()
		m.checkBulk()
		m.checkLinks()
		peersProbing := m.countReports(func(p *peer) bool { return p.report.probingDisk })
		actions.ProbeDisk = m.probingDisk || peersProbing > 0
	}

	actions.SendReport = m.now%reportInterval == 0 || in.Late
	actions.ProbeBulk = actions.SendReport && m.probingBulk
	return actions
}

func (m *Machine) setMembers(members []metadata.NodeID) {
	for _, p := range m.peers {
		p.member = false
	}
	for _, id := range members {
		m.peer(id).member = true
	}
	m.peers = slices.DeleteFunc(m.peers, func(p *peer) bool { return !p.member && !p.connected })
}

func (m *Machine) isOverloaded() bool { return m.load > latePenalty }

func (m *Machine) isStarved() bool { return m.starvation > starvedAbove }

// countReports counts the members that have a current report and satisfy f.
func (m *Machine) countReports(f func(*peer) bool) (n int) {
	for _, p := range m.peers {
		if p.hasReport() && f(p) {
			n++
		}
	}
	return n
}

// localFault returns the most severe fault of the local node.
func (m *Machine) localFault() fault {
	switch {
	case m.lag.stale() && !m.disk.active && m.isBulkFromMetaLeaderBlocked():
		return faultStaleNoBulk
	case m.lag.stale():
		return faultStale
	case m.cutOffFor >= isolatedAfter && m.isCutOff(): // a new connection ends isolation at once
		return faultIsolated
	case m.disk.active:
		return faultDisk
	case m.input.Fault != "":
		return faultComponent
	case m.bulk.active:
		return faultBulk
	case m.link.active:
		return faultLink
	case m.rejectingFor >= maxRejection && m.input.Rejection == RejectsAll:
		return faultClosed
	case m.rejectingFor >= maxRejection:
		return faultRejection
	}
	return noFault
}

// Connected returns the peers that have a connection, including those that are silent.
func (m *Machine) Connected() []metadata.NodeID {
	ids := make([]metadata.NodeID, 0, len(m.peers))
	for _, p := range m.peers {
		if p.connected {
			ids = append(ids, p.id)
		}
	}
	return ids
}

// View returns the current result.
func (m *Machine) View() *View {
	nodes := make(map[metadata.NodeID]Status, len(m.peers)+1)
	for _, p := range m.peers {
		nodes[p.id] = p.status(m.now)
	}

	f := m.localFault()
	local := Status{
		State:      f.state(),
		Cause:      f.cause(),
		Stopping:   m.stopping,
		Overloaded: m.isOverloaded(),
		Starved:    m.isStarved(),
		UpFor:      m.now.duration(),
	}
	local.OnlyRejectsClients = f == faultRejection || f == faultClosed
	if m.disk.active {
		local.SlowDiskLatency = m.input.DiskLatency
	}
	if f == faultComponent {
		local.Cause = m.input.Fault
	}
	if f == faultLink {
		local.Cause = fmt.Sprintf("it cannot connect to node %d, which its other peers can reach; "+
			"check the network between the nodes", m.yieldsTo)
	}

	nodes[m.self] = local
	return &View{Self: m.self, Nodes: nodes, FailingOver: m.now < m.failoverUntil}
}

// Report returns the local node's report to its peers.
func (m *Machine) Report() *Report {
	r := &Report{
		fault:       m.localFault(),
		stopping:    m.stopping,
		overloaded:  m.isOverloaded(),
		starved:     m.isStarved(),
		probingDisk: m.probingDisk,
		diskLatency: m.input.DiskLatency,
		rank:        m.rank(),
		links:       make([]link, 0, len(m.peers)),
	}

	for _, p := range m.peers {
		if !p.alive() {
			continue
		}

		l := link{node: p.id, bulkReceived: p.bulkReceived}
		if p.report != nil {
			l.rank = p.report.rank
		}
		r.links = append(r.links, l)
	}
	return r
}
