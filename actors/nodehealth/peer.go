package nodehealth

import "github.com/troupe-mq/troupe/raft/metadata"

// Rounds of silence after which a link is unreliable, the peer is down, and the connection is
// replaced, because TCP's retransmission backoff would delay its recovery.
const (
	unreliableAfter rounds = 5
	downAfter       rounds = 8
	reconnectAfter  rounds = 20
)

const (
	unreliablePeriod = 60 * second // time for which a link remains unreliable

	minHoldDown = 2 * second
	maxHoldDown = 300 * second
	maxFailures = 8 // reaches maxHoldDown
	// forgiveInterval is the healthy time, after the hold-down, that cancels one failure.
	forgiveInterval = 60 * second
)

// peer is the local node's knowledge of another node.
type peer struct {
	id        metadata.NodeID
	member    bool
	connected bool
	suspected bool // silent for too long; only traffic clears this, not a new connection
	stopping  bool
	silentFor rounds
	since     rounds // when it last went down or came up
	backoff   backoff

	report     *Report // nil until one arrives on the current connection
	reportedAt rounds

	unreliableUntil  rounds
	brokenChecks     int    // consecutive checks in which only other nodes reached it
	fewerLinksChecks int    // consecutive brokenChecks in which it had more working links
	bulkReceived     uint64 // frames from the peer
	bulkReceivedAt   rounds // of the last frame
	bulkDelivered    uint64 // frames to the peer, as of the last check
}

func (p *peer) alive() bool { return p.connected && !p.suspected }

func (p *peer) hasReport() bool { return p.member && p.alive() && p.report != nil }

func (p *peer) state() State {
	switch {
	case !p.alive():
		return Down
	case p.report == nil:
		return Healthy
	}
	return p.report.fault.state()
}

func (p *peer) status(now rounds) Status {
	s := Status{State: p.state(), Stopping: p.stopping, HoldDown: p.backoff.remaining().duration()}
	if !p.alive() {
		s.DownFor = (now - p.since).duration()
		return s
	}

	s.UpFor = (now - p.since).duration()
	if p.report != nil {
		s.Cause = p.report.fault.cause()
		s.Overloaded = p.report.overloaded
		s.Starved = p.report.starved
		s.RejectsAllClients = p.report.fault == faultClosed
	}
	return s
}

// advancePeer accounts for one round, and reports whether the peer's connection must be replaced.
func (m *Machine) advancePeer(p *peer) (reconnect bool) {
	patience := rounds(1)
	peerOverloaded := p.report != nil && p.report.overloaded
	if m.isOverloaded() || peerOverloaded { // messages may be waiting for a CPU
		patience = 2
	}

	if p.connected {
		p.silentFor++
	}
	if p.silentFor >= patience*downAfter {
		m.update(p, func() { p.suspected = true })
	}

	if p.alive() && p.silentFor >= unreliableAfter { // Raft can time out before the peer is down
		m.expectFailover()
	}
	if p.silentFor >= unreliableAfter || !m.reaches(p) {
		p.unreliableUntil = m.now + unreliablePeriod
	}

	if p.state() == Healthy {
		p.backoff.onHealthyRound()
	} else if m.link.active || m.cutOffFor >= isolatedAfter {
		p.backoff.blamed = false // the fault is local
	}

	reconnect = p.silentFor >= patience*reconnectAfter
	if reconnect {
		p.silentFor = 0
	}
	return reconnect
}

// backoff delays the return of leadership to a node that fails repeatedly.
type backoff struct {
	failures   int
	blamed     bool   // the current outage counts as a failure when it ends
	hold       rounds // healthy time required since the last outage
	healthyFor rounds
}

func (b *backoff) remaining() rounds { return max(b.hold-b.healthyFor, 0) }

func (b *backoff) onOutage(graceful bool) {
	if b.healthyFor >= minHoldDown { // otherwise the previous outage continues
		b.blamed = !graceful
		b.hold = max(b.remaining(), minHoldDown)
	}
	b.healthyFor = 0
}

func (b *backoff) onRecovery() {
	if !b.blamed {
		return
	}

	b.blamed = false
	b.failures = min(b.failures+1, maxFailures)
	if b.failures > 1 {
		b.hold = min(minHoldDown<<b.failures, maxHoldDown)
	}
}

func (b *backoff) onHealthyRound() {
	b.healthyFor++
	if b.healthyFor > b.hold && (b.healthyFor-b.hold)%forgiveInterval == 0 {
		b.failures = max(b.failures-1, 0)
	}
}
