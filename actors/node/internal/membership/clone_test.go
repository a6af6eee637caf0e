package membership

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// connectedTransport has the same response to every RPC. If it is nil, all peers are down.
type connectedTransport struct {
	transport.Transport
	response any
}

func (t connectedTransport) Up(metadata.NodeID) bool { return t.response != nil }

func (t connectedTransport) Call(context.Context, metadata.NodeID, string, []byte) ([]byte, error) {
	return json.Marshal(t.response)
}

func (t connectedTransport) CallDirect(context.Context, string, string, []byte) ([]byte, error) {
	return json.Marshal(t.response)
}

// newMember returns node 1, which knows run 30 of disk 7 on node 3, and the node's fatal error.
func newMember(response any) (*Manager, *error) {
	fatal := new(error)
	nodeCtx := nodectx.New(nodectx.Options{
		ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler),
		Transport: connectedTransport{response: response}, Fatal: func(err error) { *fatal = err },
	})
	nodeCtx.SetIdentity(&storage.Node{
		NodeID: 1, Incarnation: 5, BootstrapMembers: incarnations{1: 5, 3: 7}, Run: storage.Run{Incarnation: 5, ID: 10},
	})
	image := metadata.NewMachine().Image()
	image.ClusterID = "c"
	nodeCtx.SetImage(image)

	m := New(nodeCtx, Options{Disk: memory.New()})
	m.peerRuns.runs = map[metadata.NodeID]storage.Run{3: {Incarnation: 7, Number: 1, ID: 30}}
	return m, fatal
}

// An up-to-date copy of a disk has the same run report as a restart.
func TestRunCheckRejectsCloneOfRunningMember(t *testing.T) {
	next := runReport{Run: storage.Run{Incarnation: 7, Number: 2, ID: 31}}
	for name, c := range map[string]struct {
		connected any // handshake of the process that node 1 is connected to
		wantClone bool
	}{
		"member is running":         {connected: handshake{Node: 3, Incarnation: 7, RunID: 30}, wantClone: true},
		"member has restarted":      {connected: handshake{Node: 3, Incarnation: 7, RunID: 31}},
		"member has moved":          {},
		"empty disk at old address": {connected: handshake{Node: 3, Incarnation: 8, RunID: 40}},
	} {
		m, _ := newMember(c.connected)

		resp, err := m.checkPeerRun(3, runCheckRequest{Report: next})

		recorded := m.peerRuns.isCurrent(3, next.ID)
		if err != nil || resp.Verdict.Clone != c.wantClone || recorded == c.wantClone {
			t.Errorf("%s: got %+v, %v, recorded=%t; want clone=%t", name, resp, err, recorded, c.wantClone)
		}
	}
}

// unconnectedTransport has no peer connections. Only the processes in listening respond.
type unconnectedTransport struct {
	connectedTransport
	listening map[string]handshake // by control address
}

func (t unconnectedTransport) CallAddress(_ context.Context, address, _ string, _ []byte) ([]byte, error) {
	if h, ok := t.listening[address]; ok {
		return json.Marshal(h)
	}
	return nil, context.DeadlineExceeded
}

// Node 3 is registered at the address "a". It and its copy both start run 2, and their checks arrive
// before node 1 has connected to either.
func TestCloneThatStartsWithMemberIsRejectedInAnyOrder(t *testing.T) {
	member := runCheckRequest{Report: runReport{Run: storage.Run{Incarnation: 7, Number: 2, ID: 31}}, Control: "a"}
	clone := runCheckRequest{Report: runReport{Run: storage.Run{Incarnation: 7, Number: 2, ID: 32}}, Control: "b"}
	listening := map[string]handshake{}
	m, _ := newMember(nil)
	m.nodeCtx.Transport = unconnectedTransport{listening: listening}
	m.nodeCtx.Image().Nodes[3] = &metadata.Node{ID: 3, Incarnation: 7, Control: "a"}
	expect := func(step string, req runCheckRequest, want runCheckResponse) {
		t.Helper()
		got, err := m.checkPeerRun(3, req)
		want.RunID, want.Responder, want.Known = req.Report.ID, got.Responder, got.Known
		if err != nil || got != want {
			t.Errorf("%s: got %+v, %v; want %+v", step, got, err, want)
		}
	}

	expect("clone before the member", clone, runCheckResponse{Deferred: true})

	listening["a"] = handshake{Node: 3, Incarnation: 7, RunID: member.Report.ID, Control: "a"}
	expect("member", member, runCheckResponse{})
	expect("clone after the member", clone, runCheckResponse{Verdict: cloneVerdict{Clone: true, OtherIsMember: true}})

	// The member may have voted before it stopped, so the copy is now a restored snapshot.
	delete(listening, "a")
	rolledBack := runCheckResponse{
		RollbackReason: "the data directory reports run number 2, but run number 2 was already observed",
	}
	expect("copy at a new address", clone, rolledBack)
	clone.Control = "a"
	expect("copy at the member's address", clone, rolledBack)
}

// Nodes 1 and 3 have both moved, so each defers the other's run until it has connected to it.
func TestMovedNodesAcceptEachOther(t *testing.T) {
	moved := runReport{Run: storage.Run{Incarnation: 7, Number: 2, ID: 31}}
	m, _ := newMember(runCheckResponse{RunID: 10, Responder: moved, Deferred: true})
	m.nodeCtx.Image().Nodes[3] = &metadata.Node{ID: 3, Incarnation: 7, Control: "a"}

	if _, err := m.checkRun(3); !errors.Is(err, errRunDeferred) {
		t.Errorf("check of node 1: got the error %v, want %v", err, errRunDeferred)
	}
	if m.runAccepted.Load() {
		t.Error("the deferred run counts as accepted")
	}

	resp, err := m.checkPeerRun(3, runCheckRequest{Report: moved, Control: "b"})
	if err != nil || resp.Deferred {
		t.Errorf("check of node 3: got %+v, %v; want it accepted", resp, err)
	}
}

func TestCloneFailsWithoutRetiringDisk(t *testing.T) {
	m, fatal := newMember(runCheckResponse{RunID: 10, Verdict: cloneVerdict{Clone: true}})

	rollback, err := m.checkRun(3)

	if rollback != "" || err == nil || !errors.Is(*fatal, CloneError{Node: 1}) {
		t.Errorf("got rollback %q, error %v and fatal error %v; want only a clone error", rollback, err, *fatal)
	}
}

// Node 3 is registered at the address "a", and run 31 requests the verdict.
func TestCloneVerdictIdentifiesMember(t *testing.T) {
	for name, c := range map[string]struct {
		connected handshake
		want      cloneVerdict
	}{
		"member is running": {
			connected: handshake{Incarnation: 7, RunID: 30, Control: "a"},
			want:      cloneVerdict{Clone: true, OtherIsMember: true},
		},
		"other process is not registered": {
			connected: handshake{Incarnation: 7, RunID: 30, Control: "b"},
			want:      cloneVerdict{Clone: true},
		},
		"other process is not accepted": {
			connected: handshake{Incarnation: 7, RunID: 32, Control: "a"},
			want:      cloneVerdict{Clone: true},
		},
		"member has restarted": {
			connected: handshake{Incarnation: 7, RunID: 31, Control: "a"},
		},
	} {
		m, _ := newMember(c.connected)
		m.nodeCtx.Image().Nodes[3] = &metadata.Node{ID: 3, Incarnation: 7, Control: "a"}

		got := m.detectClone(3, 7, 31)

		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestCloneRejectionIsPermanentUnlessRunWasAccepted(t *testing.T) {
	for _, wasAccepted := range []bool{false, true} {
		m, fatal := newMember(runCheckResponse{RunID: 10})
		if wasAccepted {
			if _, err := m.checkRun(2); err != nil {
				t.Fatal(err)
			}
		}
		rejection := runCheckResponse{RunID: 10, Verdict: cloneVerdict{Clone: true, OtherIsMember: true}}
		m.nodeCtx.Transport = connectedTransport{response: rejection}

		_, _ = m.checkRun(3) // The error is also fatal.

		if want := (CloneError{Node: 1, Permanent: !wasAccepted}); !errors.Is(*fatal, want) {
			t.Errorf("accepted=%t: got the fatal error %#v, want %#v", wasAccepted, *fatal, want)
		}
	}
}

func TestCloneCheckFailsNodeOnlyIfOtherProcessIsMember(t *testing.T) {
	for name, c := range map[string]struct {
		verdict cloneVerdict
		want    error
	}{
		"member is down":            {},
		"seed is this node's clone": {verdict: cloneVerdict{Clone: true}},
		"member is running": {
			verdict: cloneVerdict{Clone: true, OtherIsMember: true},
			want:    CloneError{Node: 1, Permanent: true},
		},
	} {
		m, fatal := newMember(nil)
		m.Join = []string{"seed"}

		m.failIfClone(connectedTransport{response: c.verdict})

		if !errors.Is(*fatal, c.want) {
			t.Errorf("%s: got the fatal error %#v, want %#v", name, *fatal, c.want)
		}
	}
}

// A starting node retires a rolled-back disk without closing its connections. If it counted as verified,
// its health report would time out, and the status would blame its CPU.
func TestPeerThatRetiresDiskDuringVerificationIsNotVerified(t *testing.T) {
	const member, retired = 7, 8
	for checked, want := range map[uint64]bool{member: true, retired: false} {
		m, _ := newMember(struct {
			handshake
			Responder runReport
		}{
			handshake: handshake{
				Node: 3, Incarnation: member, BootstrapMembers: incarnations{1: 5, 3: member}, Features: metadata.Features,
			},
			Responder: runReport{Run: storage.Run{Incarnation: checked, Number: 2, ID: 31}},
		})
		t.Cleanup(func() { m.nodeCtx.Stop() })
		m.rollbackChecked.Store(true)

		m.CheckVerified(3)
		polltest.Until(t, "the verification ends", func() bool { return !m.verifying.Has(3) })

		if got := m.verified.Has(3); got != want {
			t.Errorf("disk %d responded to the rollback check: got verified=%t, want %t", checked, got, want)
		}
	}
}

func TestCloneCannotRegisterItsAddresses(t *testing.T) {
	m, _ := newMember(handshake{Node: 3, Incarnation: 7, RunID: 30})
	for _, clone := range []metadata.Node{{ID: 3, Incarnation: 7}, {ID: 1, Incarnation: 5}} {
		resp, err := m.admitNode(clone.ID, joinRequest{Node: clone, RunID: 99})
		if err != nil || !strings.Contains(resp.RetryReason, "already running") {
			t.Errorf("clone of node %d: got %+v, %v; want a rejection", clone.ID, resp, err)
		}
	}
}

// An outdated copy retires its incarnation, which the running member still uses.
func TestRetiredCopyCannotDeclareRunningDiskLost(t *testing.T) {
	const member, retired = 7, 8
	for running, wantReplace := range map[uint64]bool{member: false, retired: true} {
		m := newManagerWithPeer(storage.Node{NodeID: 1}, handshake{Node: 4, Incarnation: running},
			Options{Replicas: new(replicamgr.Replicas)})
		image := metadata.NewMachine().Image()
		image.Nodes[4] = &metadata.Node{ID: 4, Incarnation: member, Control: "a"}
		m.nodeCtx.SetImage(image)

		commands, retry := m.admissionCommands(joinRequest{
			Node: metadata.Node{ID: 4, Incarnation: retired}, RetiredIncarnation: member,
		})

		if replaced := len(commands) > 0 && commands[0].ReplaceNode != nil; replaced != wantReplace {
			t.Errorf("disk %d at the registered address: got replaced=%t (%q), want %t",
				running, replaced, retry, wantReplace)
		}
	}
}
