package replicamgr

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/memory"
)

// fakeSpace is a SpaceMonitor with fixed levels.
type fakeSpace struct {
	local diskspace.Level
	full  []metadata.NodeID
}

func (s *fakeSpace) LocalLevel() diskspace.Level        { return s.local }
func (s *fakeSpace) IsPeerFull(id metadata.NodeID) bool { return slices.Contains(s.full, id) }
func (s *fakeSpace) IsLow(id metadata.NodeID) bool      { return s.IsPeerFull(id) }
func (s *fakeSpace) HasSpace() bool                     { return s.local == diskspace.OK }

// countingTransport counts chunk requests.
type countingTransport struct {
	transport.Transport
	requests int
}

func (t *countingTransport) RequestChunks(metadata.NodeID, *raft.ChunkRequest) { t.requests++ }

// mailbox is an actor address that counts messages.
type mailbox struct {
	actors.Address
	messages int
}

func (m *mailbox) Send(any) { m.messages++ }

// noopLeaderTracker ignores all notifications.
type noopLeaderTracker struct{}

func (noopLeaderTracker) OnViewChanged(*replica.View)          {}
func (noopLeaderTracker) OnReplicaRemoved(storage.RaftGroupID) {}
func (noopLeaderTracker) OnLeaderRegistered()                  {}

// newManagerWithStubReplica returns a Manager with one replica whose messages are only counted.
func newManagerWithStubReplica(
	t *testing.T, initial storage.Append, d *fakeSpace, tr transport.Transport,
) (*Manager, *mailbox) {
	t.Helper()
	mgr := &Manager{
		nodeCtx:  nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Transport: tr}),
		replicas: &Replicas{},
	}
	mgr.Space, mgr.Memory, mgr.Leaders = d, noBudget{}, noopLeaderTracker{}
	store, box, state := memory.New(), &mailbox{}, initial.State
	if err := store.Write([]storage.Append{initial}); err != nil {
		t.Fatal(err)
	}
	ref, err := replica.OpenPartition(replica.Options{
		Now:       func() int64 { return time.Now().UnixMilli() },
		RaftGroup: state.RaftGroup, Replica: state.Replica, Self: 1, State: state, Store: store, Node: replicaHost{mgr},
	}, func(*replica.Actor) (replica.Mailbox, error) { return box.Send, nil })
	if err != nil {
		t.Fatal(err)
	}
	mgr.replicas.update(map[storage.RaftGroupID]*localReplica{state.RaftGroup: {ref: ref}}, nil)
	box.messages = 0
	return mgr, box
}

// A node with a full disk neither accepts nor requests log chunks. It still delivers Unavailable
// responses.
func TestFullDiskDropsChunks(t *testing.T) {
	d, tr := &fakeSpace{}, &countingTransport{}
	initial := raft.Join(300, 7)
	state := initial.State
	mgr, box := newManagerWithStubReplica(t, initial, d, tr)
	piece := &raft.Chunk{
		RaftGroup: state.RaftGroup,
		To:        state.Replica,
		First:     1,
		Entries:   []*raftpb.Entry{{Index: new(uint64(1)), Term: new(uint64(1))}},
	}
	unavailable := &raft.Chunk{RaftGroup: state.RaftGroup, To: state.Replica, Unavailable: true}
	for _, c := range []struct {
		level         diskspace.Level
		chunks, pulls int
	}{{diskspace.Low, 2, 1}, {diskspace.Full, 1, 0}, {diskspace.OK, 2, 1}} {
		d.local, box.messages, tr.requests = c.level, 0, 0
		for _, chunk := range []*raft.Chunk{piece, unavailable} {
			mgr.HandleChunk(chunk)
		}
		replicaHost{mgr}.RequestChunks(2, &raft.ChunkRequest{RaftGroup: state.RaftGroup, From: state.Replica})
		if box.messages != c.chunks || tr.requests != c.pulls {
			t.Errorf("disk level %d: got %d chunks delivered and %d requested, want %d and %d",
				c.level, box.messages, tr.requests, c.chunks, c.pulls)
		}
	}
}

// A peer with a full disk receives no chunks, even if it requested them earlier.
func TestChunkRequestFromFullPeerIgnored(t *testing.T) {
	d, source := &fakeSpace{full: []metadata.NodeID{3}}, &mailbox{}
	mgr, box := newManagerWithStubReplica(t, raft.Join(300, 7), d, nil)
	mgr.source = source
	req := &raft.ChunkRequest{RaftGroup: 300, From: 8, To: 7}
	for _, from := range []metadata.NodeID{2, 3} {
		mgr.HandleChunkRequest(from, req)
	}
	if source.messages != 1 || box.messages != 1 {
		t.Errorf("got %d queued requests and %d log pins, want 1 and 1", source.messages, box.messages)
	}
}
