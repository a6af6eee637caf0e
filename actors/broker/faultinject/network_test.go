package faultinject

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// recordingTransport is an always-connected transport that records sends and receiver
// notifications.
type recordingTransport struct {
	transport.Transport
	receiver transport.Receiver
	got      []string
}

func (t *recordingTransport) recordEvent(args ...any) { t.got = append(t.got, fmt.Sprint(args...)) }

func (t *recordingTransport) Start(r transport.Receiver) error            { t.receiver = r; return nil }
func (t *recordingTransport) SetPeer(metadata.NodeID, transport.Address)  {}
func (t *recordingTransport) Up(metadata.NodeID) bool                     { return true }
func (t *recordingTransport) Send(metadata.NodeID, transport.RaftMessage) { t.recordEvent("send") }
func (t *recordingTransport) SendHeartbeats(metadata.NodeID, []transport.RaftMessage) {
	t.recordEvent("heartbeats")
}
func (t *recordingTransport) Notify(metadata.NodeID, string, []byte) { t.recordEvent("notify") }
func (t *recordingTransport) RequestChunks(metadata.NodeID, *raft.ChunkRequest) {
	t.recordEvent("request")
}
func (t *recordingTransport) SendChunk(metadata.NodeID, *raft.Chunk) bool {
	t.recordEvent("chunk")
	return true
}

func (t *recordingTransport) Stats() []transport.PeerStats {
	return []transport.PeerStats{{Peer: 2, Up: true}, {Peer: 3, Up: true}}
}

func (t *recordingTransport) Call(context.Context, metadata.NodeID, string, []byte) ([]byte, error) {
	t.recordEvent("call")
	return nil, nil
}

func (t *recordingTransport) CallAddress(context.Context, string, string, []byte) ([]byte, error) {
	t.recordEvent("call address")
	return nil, nil
}

type recordingReceiver struct {
	transport.Receiver
	recorder *recordingTransport
}

func (r recordingReceiver) OnPeerStateChange(peer metadata.NodeID, up bool) {
	r.recorder.recordEvent(peer, up)
}
func (r recordingReceiver) Unreachable(storage.RaftGroupID, storage.ReplicaID) {
	r.recorder.recordEvent("dropped")
}

// Blocking a peer drops all traffic to it and notifies the node. Other peers are unaffected.
func TestSetBlockedPeers(t *testing.T) {
	f, w := &Faults{}, &recordingTransport{}
	wrapped, err := f.WrapEnv(node.Env{
		Transport: func(transport.Options) (transport.Transport, error) { return w, nil },
	}).Transport(transport.Options{})
	if err == nil {
		err = wrapped.Start(recordingReceiver{recorder: w})
	}
	if err != nil {
		t.Fatal(err)
	}
	expect := func(want ...string) {
		t.Helper()
		if !slices.Equal(w.got, want) {
			t.Errorf("got %q, want %q", w.got, want)
		}
		w.got = nil
	}
	sendAllKinds := func(to metadata.NodeID, up bool) {
		t.Helper()
		wrapped.SetPeer(to, transport.Address{Control: fmt.Sprint(to)})
		wrapped.Send(to, transport.RaftMessage{})
		wrapped.SendHeartbeats(to, []transport.RaftMessage{{}})
		wrapped.Notify(to, "", nil)
		wrapped.RequestChunks(to, nil)
		_, callErr := wrapped.Call(t.Context(), to, "", nil)
		_, addrCallErr := wrapped.CallAddress(t.Context(), fmt.Sprint(to), "", nil)
		if results := []bool{
			wrapped.Up(to), wrapped.Stats()[to-2].Up, wrapped.SendChunk(to, nil), callErr == nil, addrCallErr == nil,
		}; slices.Contains(results, !up) {
			t.Errorf("node %d: %v, want all %v", to, results, up)
		}
	}
	all := []string{"send", "heartbeats", "notify", "request", "call", "call address", "chunk"}

	f.SetBlockedPeers(2)
	w.receiver.OnPeerStateChange(2, true) // the underlying transport reconnected
	w.receiver.OnPeerStateChange(3, true)
	expect("2 false", "3 true")
	sendAllKinds(2, false)
	expect("dropped", "dropped")
	sendAllKinds(3, true)
	expect(all...)
	f.SetBlockedPeers(2, 3)
	expect("3 false")
	f.SetBlockedPeers()
	expect("2 true", "3 true")
	sendAllKinds(2, true)
	expect(all...)
}
