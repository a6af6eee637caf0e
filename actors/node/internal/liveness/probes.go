package liveness

import (
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/transport"
)

// Without a symptom, the metadata is probed once in idleIntervals, so that its Raft group rarely wakes.
const (
	metadataInterval = time.Second
	idleIntervals    = 5
)

// A starting node tries to reach the metadata quorum for startupQuorumTimeout, which outlasts an
// election.
const (
	startupQuorumTimeout = 3 * time.Second
	startupRetryInterval = 50 * time.Millisecond
)

// AwaitCurrentMetadata blocks until the image contains the changes that committed while the node
// was down, or until the node is fenced or stops. If the quorum is unreachable, it returns after
// startupQuorumTimeout, so that existing partitions are available (ADR 13).
func (m *Monitor) AwaitCurrentMetadata() {
	ctx, cancel := m.node.Timeout(m.node.Context, startupQuorumTimeout)
	defer cancel()

	committed, err := m.options.Metadata.ReadIndex()
	for err != nil && m.node.Wait(startupRetryInterval, ctx.Done(), m.node.LeadersChanged.Changed()) != 0 {
		committed, err = m.options.Metadata.ReadIndex()
	}

	// If the quorum was unreachable, committed is 0 and the loop ends at once. Fencing does not
	// fire ImageChanged, so the wait needs a timeout.
	for {
		changed := m.node.ImageChanged.Changed()
		if m.node.Image().Index >= committed || m.node.Fenced() {
			return
		}
		if m.node.Wait(metadataInterval, m.node.Stopping, changed) == 0 {
			return
		}
	}
}

// ProbeMetadata compares the image with the read index until the node stops.
func (m *Monitor) ProbeMetadata() {
	ticks := 0
	m.node.Every(metadataInterval, func(time.Time) {
		suspected := false
		m.locked(func() { suspected = m.machine.SuspectsMetadata() })

		ticks++
		if suspected || ticks%idleIntervals == 0 {
			committed, _ := m.options.Metadata.ReadIndex() // 0 if the quorum is unreachable
			m.publish(func() { m.machine.ObserveMetadata(m.node.Image().Index, committed) })
		}
	})
}

// probeBulk advances the peers' frame counts, even if this node leads nothing. Raft group 0 does not
// exist, so a peer counts the append and discards it.
func (m *Monitor) probeBulk() {
	for _, peer := range m.connectedPeers() {
		m.node.Transport.Send(peer, transport.RaftMessage{Message: &raftpb.Message{Type: raftpb.MsgApp.Enum()}})
	}
	m.node.Transport.Flush()
}

// diskProbe times probe writes. At most one waits for a hung disk.
type diskProbe struct {
	node  *nodectx.Node
	write func()

	mu      sync.Mutex
	started time.Time     // of the write in flight; zero if none
	latency time.Duration // of the last completed write
}

func (d *diskProbe) start() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.started.IsZero() {
		d.started = d.node.Now()
		d.node.StartTask(d.run)
	}
}

func (d *diskProbe) run() {
	d.write()

	d.mu.Lock()
	defer d.mu.Unlock()
	d.latency = d.node.Now().Sub(d.started)
	d.started = time.Time{}
}

// read returns the age of the write in flight, and the latency of the disk.
func (d *diskProbe) read(now time.Time) (wait, latency time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.started.IsZero() {
		wait = now.Sub(d.started)
	}
	return wait, max(d.latency, wait)
}
