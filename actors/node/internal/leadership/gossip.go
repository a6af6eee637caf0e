package leadership

import (
	"time"

	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	gossipEvery = 5 * time.Second // everything again, should a word have been lost
	gossipBatch = 2 * time.Millisecond
)

// Gossip tells the peers which shards this node leads, as it changes, until the node stops.
func (l *Leaderships) Gossip() {
	again := l.here.Now().Add(gossipEvery)
	for {
		switch l.here.Wait(max(again.Sub(l.here.Now()), 0), l.known.due, l.here.Stopping) {
		case 0:
			l.here.Sleep(gossipBatch) // many shards elect at once
			l.tellPeers(l.known.tell(false))
		case 1:
			return
		default:
			l.known.sweep(l.here.Image())
			l.tellPeers(l.known.tell(true))
			again = l.here.Now().Add(gossipEvery)
		}
	}
}

// tellPeers tells every peer that is up, and waits for none; one that cannot be told hears it when
// it is linked again.
func (l *Leaderships) tellPeers(words []lead) {
	if len(words) == 0 {
		return
	}
	for _, peer := range l.here.Peers() {
		if l.here.Transport.Up(peer) {
			l.here.StartTask(func() { rpc.Notify(l.here, peer, leadQuestion, words) })
		}
	}
}

// TellAll tells a peer that was linked anew everything.
func (l *Leaderships) TellAll(peer metadata.NodeID) {
	if words := l.known.tell(true); len(words) > 0 {
		rpc.Notify(l.here, peer, leadQuestion, words)
	}
	l.sendEligibility(peer)
}

// sendEligibility notifies a peer whether it may transfer leadership to this node. A fenced node
// reports itself as stopping, which older builds also honor.
func (l *Leaderships) sendEligibility(peer metadata.NodeID) {
	rpc.Notify(l.here, peer, stoppingQuestion, l.draining.Load() || l.here.Fenced())
}

// fencingAnnouncements is the number of rounds in which a node announces the end of its fencing,
// because a notification can be lost. TellAll covers peers that are disconnected for longer.
const fencingAnnouncements = 30

// announceFencing notifies the connected peers while this node is fenced, and shortly afterward.
func (l *Leaderships) announceFencing() {
	switch {
	case l.here.Fenced():
		l.announcementsLeft = fencingAnnouncements
	case l.announcementsLeft == 0:
		return
	default:
		l.announcementsLeft--
	}
	for _, peer := range l.here.Peers() {
		if l.here.Transport.Up(peer) {
			l.here.StartTask(func() { l.sendEligibility(peer) })
		}
	}
}

// leadQuestion tells of leaderships of the asking node's.
var leadQuestion = rpc.Method[[]lead, rpc.Empty]{
	Name: "lead", Request: rpc.Codec[[]lead]{Encode: encodeLeads, Decode: decodeLeads},
}

func (l *Leaderships) leadTold(from metadata.NodeID, words []lead) (none rpc.Empty, err error) {
	l.known.told(from, words)
	return none, nil
}

// stoppingQuestion says that the asking node stops, or does not: one byte, 1 or 0.
var stoppingQuestion = rpc.Method[bool, rpc.Empty]{
	Name: "rest",
	Request: rpc.Codec[bool]{
		Encode: func(on bool) ([]byte, error) {
			if on {
				return []byte{1}, nil
			}
			return []byte{0}, nil
		},
		Decode: func(b []byte) (bool, error) { return len(b) > 0 && b[0] == 1, nil },
	},
}

func (l *Leaderships) stoppingTold(from metadata.NodeID, on bool) (none rpc.Empty, err error) {
	l.stopping.Set(from, on)
	return none, nil
}
