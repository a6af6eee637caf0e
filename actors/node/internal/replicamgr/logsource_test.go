package replicamgr

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/memory"
)

// disks are how full those of the nodes are.
type disks struct {
	own  diskspace.Level
	full []metadata.NodeID
}

func (d *disks) LocalLevel() diskspace.Level        { return d.own }
func (d *disks) IsPeerFull(id metadata.NodeID) bool { return slices.Contains(d.full, id) }
func (d *disks) HasSpace() bool                     { return d.own == diskspace.Ample }

// asking are links that count chunk requests.
type asking struct {
	transport.Transport
	told int
}

func (a *asking) RequestChunks(metadata.NodeID, *raft.ChunkRequest) { a.told++ }

// mailbox is an actor that only counts what it is sent.
type mailbox struct {
	actors.Address
	messages int
}

func (m *mailbox) Send(any) { m.messages++ }

// deaf hears of views and does nothing.
type deaf struct{}

func (deaf) OnViewChanged(*replica.View)          {}
func (deaf) OnReplicaRemoved(storage.RaftGroupID) {}
func (deaf) OnLeaderRegistered()                  {}

// resting is a Hosting with one replica that does nothing.
func resting(t *testing.T, begin storage.Append, d *disks, links transport.Transport) (*Hosting, *mailbox) {
	t.Helper()
	hs := &Hosting{here: nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Transport: links}), replicas: &Replicas{}}
	hs.Space, hs.Crowded, hs.Leaders = d, func() bool { return false }, deaf{}
	store, box, own := memory.New(), &mailbox{}, begin.State
	if err := store.Write([]storage.Append{begin}); err != nil {
		t.Fatal(err)
	}
	ref, err := replica.OpenPartition(replica.Options{
		RaftGroup: own.RaftGroup, Replica: own.Replica, Self: 1, State: own, Store: store, Node: replicaHost{hs},
	}, func(*replica.Actor) (replica.Mailbox, error) { return box.Send, nil })
	if err != nil {
		t.Fatal(err)
	}
	hs.replicas.change(map[storage.RaftGroupID]*hosted{own.RaftGroup: {ref: ref}}, nil)
	box.messages = 0
	return hs, box
}

// The log that goes with a snapshot takes space as entries do. A node whose disk is full neither
// takes it nor asks for it, and is given none; that there is none to give it hears.
func TestAFullDiskTakesNoLogs(t *testing.T) {
	d, links := &disks{}, &asking{}
	begin := raft.Join(300, 7)
	own := begin.State
	hs, box := resting(t, begin, d, links)
	piece := &raft.Chunk{RaftGroup: own.RaftGroup, To: own.Replica, First: 1, Entries: []*raftpb.Entry{{Index: new(uint64(1)), Term: new(uint64(1))}}}
	gone := &raft.Chunk{RaftGroup: own.RaftGroup, To: own.Replica, Unavailable: true}
	for _, c := range []struct {
		level         diskspace.Level
		chunks, pulls int
	}{{diskspace.Low, 2, 1}, {diskspace.Full, 1, 0}, {diskspace.Ample, 2, 1}} {
		d.own, box.messages, links.told = c.level, 0, 0
		for _, chunk := range []*raft.Chunk{piece, gone} {
			hs.Chunk(chunk)
		}
		replicaHost{hs}.RequestChunks(2, &raft.ChunkRequest{RaftGroup: own.RaftGroup, From: own.Replica})
		if box.messages != c.chunks || links.told != c.pulls {
			t.Errorf("disk at level %d: %d chunks were taken and %d asked for, want %d and %d", c.level, box.messages, links.told, c.chunks, c.pulls)
		}
	}
}

// A node that is full is given no logs, whatever it asked for before it was.
func TestAFullPeerIsGivenNoLogs(t *testing.T) {
	d, source := &disks{full: []metadata.NodeID{3}}, &mailbox{}
	hs, box := resting(t, raft.Join(300, 7), d, nil)
	hs.source = source
	ask := &raft.ChunkRequest{RaftGroup: 300, From: 8, To: 7}
	for _, from := range []metadata.NodeID{2, 3} {
		hs.Pulled(from, ask)
	}
	if source.messages != 1 || box.messages != 1 {
		t.Errorf("%d pulls were taken, and %d held the log, want those of one node", source.messages, box.messages)
	}
}
