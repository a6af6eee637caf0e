package leadership

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/varint"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// announcement is a leader's report of its epoch and ISR.
type announcement struct {
	raftGroup storage.RaftGroupID
	epoch     int32
	node      metadata.NodeID
	inSync    []storage.ReplicaID
	caughtUp  []storage.ReplicaID // subset of inSync
	readers   []storage.ReplicaID // replicas outside inSync that may serve consumers
	seq       uint64              // orders one leader's announcements within an epoch
}

// leaderCache holds the latest local or remote announcement for each Raft group, ordered by epoch
// and then by sequence number.
//
// Partitions elect their leaders independently of the metadata, so the image does not show who
// leads. Yet every node must tell clients the leader and ISR of every partition, including those
// that it does not host. Each leader therefore announces itself directly to all peers, which also
// works without a metadata quorum.
//
// Delivery is best effort. Announcements can overtake each other, so they carry a sequence number.
// They can be lost, so a node repeats all of them every fullGossipInterval and whenever a peer
// comes up. A failed leader cannot withdraw its announcement, so LeaderOf also checks the health of
// the sender.
type leaderCache struct {
	self metadata.NodeID

	mu      sync.RWMutex
	leaders map[storage.RaftGroupID]announcement
	unsent  map[storage.RaftGroupID]struct{} // local changes not yet sent to the peers
	seq     uint64                           // sequence number of the last local announcement

	updated   *nodectx.Signal // fires on every update
	sendReady chan struct{}   // holds one token while unsent is not empty
}

func newLeaderCache(self metadata.NodeID, updated *nodectx.Signal) *leaderCache {
	return &leaderCache{
		self:      self,
		updated:   updated,
		leaders:   make(map[storage.RaftGroupID]announcement),
		unsent:    make(map[storage.RaftGroupID]struct{}),
		sendReady: make(chan struct{}, 1),
	}
}

// get returns the latest announcement for a Raft group, if any.
func (l *leaderCache) get(s storage.RaftGroupID) (announcement, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	known, ok := l.leaders[s]
	return known, ok
}

// updateLocal records the view of a local leader. It ignores a stale leader if a later epoch is
// already known.
func (l *leaderCache) updateLocal(v *replica.View) {
	if v.Role != replica.Leader {
		return
	}

	var readers []storage.ReplicaID
	for _, id := range v.Readers {
		if !slices.Contains(v.InSync, id) {
			readers = append(readers, id)
		}
	}

	l.mu.Lock()
	prev, ok := l.leaders[v.RaftGroup]
	sameLeader := ok && prev.epoch == v.Epoch && prev.node == l.self

	// A change of only the caught-up voters is announced too, because peers use them, for example
	// for can-restart and readiness.
	sameVoters := slices.Equal(prev.inSync, v.InSync) && slices.Equal(prev.caughtUp, v.CaughtUp)
	unchanged := sameLeader && sameVoters && slices.Equal(prev.readers, readers)
	superseded := ok && prev.epoch > v.Epoch
	ignored := unchanged || superseded
	if !ignored {
		l.seq++
		l.leaders[v.RaftGroup] = announcement{
			raftGroup: v.RaftGroup,
			epoch:     v.Epoch,
			node:      l.self,
			inSync:    v.InSync,
			caughtUp:  v.CaughtUp,
			readers:   readers,
			seq:       l.seq,
		}
		l.unsent[v.RaftGroup] = struct{}{}
	}
	l.mu.Unlock()

	if ignored {
		return
	}
	l.updated.Fire()
	select {
	case l.sendReady <- struct{}{}:
	default: // RunGossip already has a wake-up pending.
	}
}

// updateRemote records announcements received from a peer. It fires no signal for the periodic
// repetitions, because each signal causes scans of all partitions.
func (l *leaderCache) updateRemote(from metadata.NodeID, announcements []announcement) {
	changed := false
	l.mu.Lock()
	for _, a := range announcements {
		a.node = from
		if prev, ok := l.leaders[a.raftGroup]; !ok || a.supersedes(prev) {
			l.leaders[a.raftGroup] = a
			changed = true
		}
	}
	l.mu.Unlock()

	if changed {
		l.updated.Fire()
	}
}

func (a announcement) supersedes(other announcement) bool {
	if a.epoch != other.epoch {
		return a.epoch > other.epoch
	}
	return a.node == other.node && a.seq > other.seq
}

// removeLocal drops the local announcement after a replica leaves this node. A remote announcement
// is retained, because clients still request the partition's leader from this node.
func (l *leaderCache) removeLocal(s storage.RaftGroupID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.leaders[s].node == l.self {
		delete(l.leaders, s)
	}
	delete(l.unsent, s)
}

// pruneDeleted drops announcements for deleted Raft groups. It retains groups newer than the image,
// because an announcement can arrive before the metadata.
func (l *leaderCache) pruneDeleted(i *metadata.Image) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for s := range l.leaders {
		knownToImage := s != metadata.MetaRaftGroup && s < i.NextRaftGroup
		if knownToImage && i.RaftGroup(s) == nil {
			delete(l.leaders, s)
			delete(l.unsent, s)
		}
	}
}

// announcementsToSend returns all local announcements if all is set. Otherwise it returns the
// unsent announcements and marks them sent.
func (l *leaderCache) announcementsToSend(all bool) (announcements []announcement) {
	l.mu.Lock()
	defer l.mu.Unlock()

	raftGroups := maps.Keys(l.leaders)
	if !all {
		raftGroups = maps.Keys(l.unsent)
		defer clear(l.unsent)
	}

	for _, s := range slices.Sorted(raftGroups) {
		if a := l.leaders[s]; a.node == l.self {
			announcements = append(announcements, a)
		}
	}
	return announcements
}

// encodeAnnouncements encodes each announcement as uvarints: Raft group, epoch, sequence number,
// the ISR, the caught-up voters and the readers. Each list is a length followed by replica IDs.
func encodeAnnouncements(announcements []announcement) ([]byte, error) {
	var b []byte
	for _, a := range announcements {
		b = binary.AppendUvarint(b, uint64(a.raftGroup))
		b = binary.AppendUvarint(b, uint64(a.epoch))
		b = binary.AppendUvarint(b, a.seq)
		b = appendReplicaIDs(b, a.inSync)
		b = appendReplicaIDs(b, a.caughtUp)
		b = appendReplicaIDs(b, a.readers)
	}
	return b, nil
}

func appendReplicaIDs(b []byte, ids []storage.ReplicaID) []byte {
	b = binary.AppendUvarint(b, uint64(len(ids)))
	for _, id := range ids {
		b = binary.AppendUvarint(b, uint64(id))
	}
	return b
}

var errTruncatedAnnouncements = errors.New("node: truncated leadership announcement list")

// decodeAnnouncements reverses encodeAnnouncements. No Raft group has the ID 0, so a later release
// can append a zero byte and further fields to the list.
func decodeAnnouncements(b []byte) ([]announcement, error) {
	var announcements []announcement
	r := varint.Reader{Rest: b}
	nextReplicaIDs := func() (ids []storage.ReplicaID) {
		for n := r.Uint(); n > 0 && !r.Failed; n-- {
			ids = append(ids, storage.ReplicaID(r.Uint()))
		}
		return ids
	}

	for len(r.Rest) > 0 && r.Rest[0] != 0 && !r.Failed {
		a := announcement{raftGroup: storage.RaftGroupID(r.Uint()), epoch: int32(r.Uint()), seq: r.Uint()}
		a.inSync = nextReplicaIDs()
		a.caughtUp = nextReplicaIDs()
		a.readers = nextReplicaIDs()
		announcements = append(announcements, a)
	}
	if r.Failed {
		return nil, errTruncatedAnnouncements
	}
	return announcements, nil
}
