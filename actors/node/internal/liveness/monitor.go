package liveness

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Options connects a Monitor to the other node components.
type Options struct {
	// Writer provides the duration of the group commit in progress, or 0.
	Writer interface{ CommitElapsed() time.Duration }
	// Leaders reports whether any local leader has stopped applying its entries.
	Leaders interface{ HasStalledLeader() bool }
	// Metadata provides the commit index of the metadata, confirmed by a quorum.
	Metadata interface{ ReadIndex() (uint64, error) }
	// ProbeDisk performs one small synced write. It must bypass the group commit queue, whose length
	// reflects the load and not the health of the disk.
	ProbeDisk func()
	// Overloaded reports whether the node's actors are waiting for CPU time.
	Overloaded func() bool
	// TimerLateness, if set, records the delay of each round.
	TimerLateness *latency.Histogram
	// LocalFault, if set, describes a component that has stopped working, or returns "".
	LocalFault func() string
	// Rejection, if set, provides nodehealth.Input.Rejection. It must not block.
	Rejection func() nodehealth.Rejection
	// OnPeerChange is called after a peer has gone down or come up. Calls are serialized. It must not
	// block or call the Monitor.
	OnPeerChange func(metadata.NodeID, nodehealth.Status)
}

// Monitor maintains the node's view of the health of all nodes. It is safe for concurrent use.
type Monitor struct {
	node    *nodectx.Node
	options Options
	disk    diskProbe

	publishMu sync.Mutex // orders views and their notifications; acquired before mu
	mu        sync.Mutex // held only briefly, because every received frame needs it
	machine   *nodehealth.Machine
}

// New returns a Monitor for the node.
func New(node *nodectx.Node, o Options) *Monitor {
	return &Monitor{
		node:    node,
		options: o,
		disk:    diskProbe{node: node, write: o.ProbeDisk},
		machine: nodehealth.NewMachine(node.ID),
	}
}

// Run runs the rounds until the node stops. It never waits for the disk or a peer.
func (m *Monitor) Run() {
	previous := m.node.Now()
	m.node.Every(nodehealth.RoundInterval, func(now time.Time) {
		due := previous.Add(actors.UntilDue(previous, m.node.StartTime, nodehealth.RoundInterval))
		lateness := now.Sub(due)
		m.options.TimerLateness.Record(int64(lateness))

		wait, diskLatency := m.disk.read(now)
		m.runRound(nodehealth.Input{
			Members:          m.node.Peers(),
			Meta:             m.node.Image().Meta,
			MetaLeader:       m.node.MetaLeader(),
			Late:             now.Sub(previous) >= 2*nodehealth.RoundInterval,
			DiskWait:         max(wait, m.options.Writer.CommitElapsed()),
			DiskLatency:      diskLatency,
			TimerLateness:    lateness,
			HasStalledLeader: m.options.Leaders.HasStalledLeader,
		})
		previous = now
	})
}

func (m *Monitor) runRound(in nodehealth.Input) {
	in.Late = in.Late || m.options.Overloaded()
	if m.options.LocalFault != nil {
		in.Fault = m.options.LocalFault()
	}
	if m.options.Rejection != nil {
		in.Rejection = m.options.Rejection()
	}

	var actions nodehealth.Actions
	m.publish(func() { actions = m.machine.Round(in) })
	if actions.SendReport {
		m.sendReport()
	}
	if actions.ProbeBulk {
		m.probeBulk()
	}
	if actions.ProbeDisk {
		m.disk.start()
	}
	for _, peer := range actions.Reconnect {
		m.node.Transport.Reconnect(peer)
	}
}

func (m *Monitor) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// observe applies a frequent input to the machine, and publishes a view only if it reports a change.
func (m *Monitor) observe(input func() (changed bool)) {
	changed := false
	m.locked(func() { changed = input() })
	if changed {
		m.publish(func() {})
	}
}

// publish applies an input to the machine, publishes the view and announces the changes.
func (m *Monitor) publish(input func()) {
	m.publishMu.Lock()
	defer m.publishMu.Unlock()

	var after *nodehealth.View
	m.locked(func() {
		input()
		after = m.machine.View()
	})

	m.fenceSeparatedPeers(after)
	before := m.node.Health()
	m.node.SetHealth(after)

	// Every round produces a new view, but LeadersChanged causes scans of all partitions, so it
	// fires only for a new state or cause.
	if maps.EqualFunc(before.Nodes, after.Nodes, isSameState) {
		return
	}

	for _, id := range slices.Sorted(maps.Keys(after.Nodes)) {
		if s := after.Of(id); s.Alive() != before.Of(id).Alive() {
			m.options.OnPeerChange(id, s)
		}
	}

	if !isSameState(before.Local(), after.Local()) {
		m.sendReport()
		m.node.StartTask(func() { m.logChange(before.Local(), after.Local()) }) // the log may be on a hung disk
	}
	m.node.LeadersChanged.Fire()
}

// fenceSeparatedPeers marks the peers with another history as stale in an unpublished view, so that
// this node sends them no clients. A side without a metadata leader lets its clients find the
// other.
func (m *Monitor) fenceSeparatedPeers(v *nodehealth.View) {
	for _, separation := range m.node.Separations() {
		if s := v.Of(separation.Peer.Node); s.Alive() && m.node.MetaLeader() >= 0 {
			s.State, s.Cause = nodehealth.Stale, "it has another history"
			v.Nodes[separation.Peer.Node] = s
		}
	}
}

func isSameState(a, b nodehealth.Status) bool { return a.State == b.State && a.Cause == b.Cause }

func (m *Monitor) logChange(before, after nodehealth.Status) {
	log := m.node.Log
	switch before.State {
	case after.State, nodehealth.Healthy, nodehealth.Down:
		// No fault has ended.
	case nodehealth.Stale:
		log.Info("node unfenced because its metadata is current", "applied", m.node.Image().Index,
			"event", "node.unfenced")
	case nodehealth.Isolated:
		log.Info("node is no longer isolated", "event", "node.unisolated")
	case nodehealth.Impaired:
		if after.State == nodehealth.Healthy {
			log.Info("node is no longer impaired: accepting leadership", "event", "node.unimpaired")
		}
	}

	switch after.State {
	case nodehealth.Healthy, nodehealth.Down:
		// No fault has begun.
	case nodehealth.Stale:
		log.Error("node fenced because its metadata is stale: rejecting clients and transferring leadership",
			"applied", m.node.Image().Index, "event", "node.fenced")
	case nodehealth.Isolated:
		log.Warn("node isolated", "cause", after.Cause, "event", "node.isolated")
	case nodehealth.Impaired:
		log.Warn("node impaired: transferring leadership", "cause", after.Cause, "event", "node.impaired")
	}
}
