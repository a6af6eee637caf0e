package transport

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// versionedNode is a started transport of the build "v<ID>".
type versionedNode struct {
	*snapshotNode
	logs logBuffer
}

func startVersionedNode(t *testing.T, id metadata.NodeID) *versionedNode {
	t.Helper()
	n := &versionedNode{}
	r, err := New(Options{
		Self: id, Build: fmt.Sprintf("v%d", id), Listen: Address{"127.0.0.1:0", "127.0.0.1:0"},
		Logger: slog.New(slog.NewTextHandler(&n.logs, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}

	n.snapshotNode = &snapshotNode{transport: r, received: make(chan string, 1)}
	if err := r.Start(n.snapshotNode); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Stop)
	return n
}

// frameOfNode1 returns a frame that node 1 sends to node 2.
func frameOfNode1(version byte, kind frameKind, body []byte) []byte {
	f := frame{kind: kind, from: 1, to: 2, session: 1}
	b := append(f.newBuffer(0), body...)
	b[0] = version
	return b
}

// A peer with an older protocol reaches no handler, and its request fails in its own version.
func TestIncompatibleProtocolVersionRejected(t *testing.T) {
	if batch := batchOf("troupe.remote.Frame", "link", nil); !isFrame(batch, batch.Envelopes[0]) {
		t.Error("the guard drops the envelope that all versions use for frames")
	}
	sender, receiver := startVersionedNode(t, 1), startVersionedNode(t, 2)
	id, result, err := sender.transport.calls.registerCall(anyNode)
	if err != nil {
		t.Fatal(err)
	}

	raftBody, err := appendRaft(nil, appendMessage(1, 10, 20))
	if err != nil {
		t.Fatal(err)
	}
	request := rpcRequest{id, "join", sender.transport.advertised.Control, nil}.appendTo(nil)
	for kind, body := range map[frameKind][]byte{frameRaft: raftBody, frameRequest: request} {
		receiver.transport.in[control].receiveFrame(frameOfNode1(3, kind, body))
	}
	if !receiver.logs.contains("node 1 uses peer protocol 3, but node 2 uses peer protocol 4 (build v2)") {
		t.Error("the incompatible peer was not logged")
	}
	if len(receiver.received) > 0 {
		t.Error("an incompatible Raft message was delivered")
	}

	// The sender really has protocol 4, so it rejects the response in turn.
	_, err = awaitResponse(polltest.Context(t), 2, "join", result)
	if err == nil || !strings.Contains(err.Error(), "node 2 uses peer protocol 3") {
		t.Errorf("got %v, want a response in the rejected version", err)
	}
}

func TestPeerConfirmedOnlyIfProtocolRangesOverlap(t *testing.T) {
	const own = frameVersion
	for name, test := range map[string]struct {
		kind         frameKind
		body         []byte
		want         Version
		isCompatible bool
	}{
		"pong without a range": {framePong, nil, Version{"", own, own}, true},
		"newer overlapping":    {framePong, []byte{own, 1, 'x', 0xff, 0xff}, Version{"x", own, own + 1}, true},
		"newer disjoint":       {framePong, []byte{own + 1, 1, 'x'}, Version{"x", own + 1, own + 2}, false},
		"older disjoint":       {framePong, []byte{2, 1, 'x'}, Version{"x", 2, 3}, false},
		"ping of an older":     {framePing, []byte("127.0.0.1:0"), Version{"", 3, 3}, false},
	} {
		t.Run(name, func(t *testing.T) {
			// The transport is not started, so no connection event changes the peer.
			r, err := New(Options{
				Self: 2, Listen: Address{"127.0.0.1:0", "127.0.0.1:0"}, Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(r.Stop)
			p := &peer{id: 1, address: Address{Control: "127.0.0.1:0"}, metrics: &peerMetrics{}}
			r.peers[1] = p

			r.in[control].receiveFrame(frameOfNode1(byte(test.want.MaxProtocol), test.kind, test.body))
			got := r.Stats()[0].Version
			if got != test.want || p.confirmed.Load() != test.isCompatible {
				t.Errorf("got %v, confirmed=%t; want %v, %t", got, p.confirmed.Load(), test.want, test.isCompatible)
			}
			if got.ConflictsWith(LocalVersion("")) == test.isCompatible {
				t.Errorf("ConflictsWith disagrees with the transport about %v", got)
			}

			r.onConnectionChange(control, p.address.Control, false)
			if got := r.Stats()[0].Version; got != (Version{}) {
				t.Errorf("got %v after the peer stopped, want no version", got)
			}
		})
	}
}

func TestPeersExchangeVersions(t *testing.T) {
	a, b := startVersionedNode(t, 1).transport, startVersionedNode(t, 2).transport
	a.SetPeer(2, b.advertised)
	polltest.Until(t, "node 2 is up", func() bool { return a.Up(2) })
	if got, want := a.Stats()[0].Version, LocalVersion("v2"); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFramesOfNewerProtocolAccepted(t *testing.T) {
	sender, receiver := startVersionedNode(t, 1).transport, startVersionedNode(t, 2)
	raftBody, err := appendRaft(nil, appendMessage(1, 10, 20))
	if err != nil {
		t.Fatal(err)
	}

	const unknownKind = 200
	for kind, body := range map[frameKind][]byte{
		frameRaft:   raftBody,
		frameCredit: make([]byte, creditBodyBytes+8),
		framePing:   []byte(sender.advertised.Control + "\x00field"),
		unknownKind: {1},
	} {
		if err := receiver.transport.in[control].dispatchFrame(frameOfNode1(frameVersion+1, kind, body)); err != nil {
			t.Errorf("frame kind %d: %v", kind, err)
		}
	}

	if len(receiver.received) == 0 {
		t.Error("the Raft message was not delivered")
	}
	polltest.Until(t, "the receiver connects to the reply address of the ping", func() bool {
		return receiver.transport.conns[control].establishedStream(sender.advertised.Control) != nil
	})
}
