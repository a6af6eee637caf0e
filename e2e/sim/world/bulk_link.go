package world

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// defaultWindowBytes is the send window of a node without a memory budget. Like the Raft
	// limits, it is small, so that the workloads fill it.
	defaultWindowBytes = 64 << 10
	// maxTransmitStep bounds the time until a message in transmission notices a change of the
	// bandwidth.
	maxTransmitStep = 100 * time.Millisecond
	// busyPollInterval is the interval at which a busy receiver checks whether its peer may resume.
	busyPollInterval = 10 * time.Millisecond
)

// bulkLink is the sending side of a bulk connection. It uses the production window and queue, and
// replaces the socket with a wire that carries Network.BytesPerSecond.
type bulkLink struct {
	transport *simTransport
	to        metadata.NodeID
	queue     transport.BulkQueue

	transmitting bool
	transmitted  int64 // bytes that have left the queue in the window's current session
	pollingBusy  bool
}

func newBulkLink(t *simTransport, to metadata.NodeID) *bulkLink {
	window := transport.NewWindow(cmp.Or(t.options.Window, defaultWindowBytes))
	return &bulkLink{transport: t, to: to, queue: transport.BulkQueue{Window: window}}
}

// send charges m to the window and queues it.
func (l *bulkLink) send(m transport.BulkMessage) {
	if !l.queue.Window.Charge(&m) {
		return
	}

	traffic := l.traffic()
	traffic.PeakInFlightBytes = max(traffic.PeakInFlightBytes, l.queue.Window.InFlightBytes())

	l.queue.Push(m)
	l.transmitQueued()
}

func (l *bulkLink) traffic() *Traffic {
	return l.transport.p.world.Traffic(l.transport.p.Machine.ID, l.to)
}

// transmitQueued puts queued messages on the wire until it is occupied.
func (l *bulkLink) transmitQueued() {
	for !l.transmitting && l.queue.Len() > 0 {
		m, isCurrent := l.queue.Pop()
		if !isCurrent {
			continue
		}

		if l.transport.p.world.Network.BytesPerSecond == 0 {
			l.transport.sendWithoutDelay(l.to, m)
			l.credit(l.countTransmitted(m))
			continue
		}

		l.transmitting = true
		l.transmit(m, int64(m.Bytes), l.queue.Window.Session())
	}
}

// transmit occupies the wire for the remaining bytes of m, and then sends it to the peer.
func (l *bulkLink) transmit(m transport.BulkMessage, remaining int64, session uint64) {
	p := l.transport.p
	rate := p.world.Network.BytesPerSecond
	isConnected := session == l.queue.Window.Session()

	if isConnected && rate > 0 && remaining > 0 {
		step := min(remaining, max(1, rate*int64(maxTransmitStep)/int64(time.Second)))
		p.After(time.Duration(step*int64(time.Second)/rate), func() { l.transmit(m, remaining-step, session) })
		return
	}

	if isConnected {
		l.traffic().record(m)
		l.transport.sendOnBulkConnection(l.to, m)

		// Even a lost packet is credited. Real connections lose none, so the window would never
		// recover.
		credit := l.countTransmitted(m)
		p.After(2*(p.world.Network.Latency+MinLatency), func() { l.credit(credit) })
	}

	l.transmitting = false
	l.transmitQueued()
	l.transport.Flush() // in case the limit has ended
}

// countTransmitted returns the credit that the arrival of m earns.
func (l *bulkLink) countTransmitted(m transport.BulkMessage) transport.Credit {
	l.transmitted += int64(m.Bytes)
	return transport.Credit{Session: l.queue.Window.Session(), Received: l.transmitted}
}

// credit applies the receiver's credit, and repeats it until the receiver is no longer busy.
func (l *bulkLink) credit(c transport.Credit) {
	p := l.transport.p
	receiver := p.world.Machines[l.to].Process
	c.Busy = receiver != nil && receiver.transport != nil && receiver.transport.options.IsBusy()
	l.queue.Window.ApplyCredit(c)

	if c.Busy && !l.pollingBusy {
		l.pollingBusy = true
		p.After(busyPollInterval, func() {
			l.pollingBusy = false
			l.credit(transport.Credit{Session: l.queue.Window.Session()})
		})
	}
}

// reset discards the messages of a lost connection.
func (l *bulkLink) reset() {
	for l.queue.Len() > 0 {
		l.queue.Pop()
	}
	l.transmitted = 0
	l.queue.Window.Reset()
}

// sendOnBulkConnection delivers m after all earlier messages of the bulk connection.
func (t *simTransport) sendOnBulkConnection(to metadata.NodeID, m transport.BulkMessage) {
	if t.isBulkBlocked(to) {
		return // The message is lost without the sender noticing.
	}

	if raftMessage, ok := toRaftMessage(m); ok {
		t.transmit(to, true, []transport.RaftMessage{raftMessage})
		return
	}

	t.deliver(to, true, func(r transport.Receiver) {
		received, err := proto.CloneOf(m.Body.(*snapshotpb.Chunk)).ToRaft()
		if err != nil {
			panic(err) // The simulated network never corrupts messages, so the sender has a bug.
		}
		r.HandleChunk(t.p.Machine.ID, received)
	})
}

// sendWithoutDelay sends m over a link without a bandwidth limit. Raft messages wait for the next
// Flush, so that they share a packet.
func (t *simTransport) sendWithoutDelay(to metadata.NodeID, m transport.BulkMessage) {
	raftMessage, ok := toRaftMessage(m)
	if !ok || t.isBulkBlocked(to) {
		t.sendOnBulkConnection(to, m)
		return
	}
	t.buffer(to, raftMessage)
}

// toRaftMessage returns the append or offer in m. It returns false for a chunk.
func toRaftMessage(m transport.BulkMessage) (transport.RaftMessage, bool) {
	switch body := m.Body.(type) {
	case transport.RaftMessage:
		return body, true
	case *snapshotpb.Offer:
		return transport.RaftMessage{RaftGroup: m.RaftGroup, Message: body.Message}, true
	}
	return transport.RaftMessage{}, false
}
