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
)

// singleAddressTransport responds to handshakes at the address "a".
type singleAddressTransport struct {
	transport.Transport
	response handshake
}

func (t singleAddressTransport) CallAddress(_ context.Context, address, _ string, _ []byte) ([]byte, error) {
	if address != "a" {
		return nil, errors.New("connection failed")
	}
	return json.Marshal(t.response)
}

func newManagerWithPeer(self storage.Node, peer handshake, o Options) *Manager {
	nodeCtx := nodectx.New(nodectx.Options{
		ID: self.NodeID, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler),
		Transport: singleAddressTransport{response: peer},
	})
	nodeCtx.SetIdentity(&self)
	return New(nodeCtx, o)
}

// Node 4 requests to join with the empty disk 8.
func TestAdmissionReplacesLostDisk(t *testing.T) {
	lost := metadata.Node{ID: 4, Incarnation: 7, Control: "a"}
	for name, c := range map[string]struct {
		registered       metadata.Node
		running          uint64 // incarnation at the address "a"
		disabled, needed bool
		lastCopies       []string
		wantReplace      bool
		wantRetry        string
	}{
		"disk is expendable": {registered: lost, running: 8, wantReplace: true},
		"setting is off":     {registered: lost, running: 8, disabled: true},
		"disk is needed":     {registered: lost, running: 8, needed: true, wantRetry: "no caught-up majority"},
		"repair needs it":    {registered: lost, running: 8, lastCopies: []string{"t-0"}, wantRetry: "still needed (t-0)"},
		"disk is in use":     {registered: lost, running: 7, wantRetry: "does not respond at a"},
		"other address":      {registered: metadata.Node{ID: 4, Control: "b"}, running: 8, wantRetry: "respond at b"},
		"repeated request":   {registered: metadata.Node{ID: 4, Incarnation: 8, Control: "a"}, running: 8},
		"new node":           {registered: metadata.Node{ID: 1}, running: 8},
	} {
		m := newManagerWithPeer(storage.Node{NodeID: 1}, handshake{Node: 4, Incarnation: c.running},
			Options{Replicas: new(replicamgr.Replicas)})
		m.LastCopyImpact = func(metadata.NodeID) []string { return c.lastCopies }
		image := metadata.NewMachine().Image()
		image.Nodes[c.registered.ID] = &c.registered
		if c.needed {
			image.Meta = metaOn4(12)
		}
		m.nodeCtx.SetImage(image)
		empty := newManagerWithPeer(storage.Node{NodeID: 4, Incarnation: 8}, handshake{},
			Options{AutoReplaceDisk: !c.disabled})
		req := empty.newJoinRequest(0)
		req.Node = metadata.Node{ID: 4, Incarnation: 8}
		commands, retry := m.admissionCommands(req)
		replaced := len(commands) > 0 && commands[0].ReplaceNode != nil
		if replaced != c.wantReplace || (retry == "") != (c.wantRetry == "") || !strings.Contains(retry, c.wantRetry) {
			t.Errorf("%s: got replaced=%t and retry %q, want %t and %q", name, replaced, retry, c.wantReplace, c.wantRetry)
		}
		if replaced && commands[0].ReplaceNode.Incarnation != lost.Incarnation {
			t.Errorf("%s: got %+v, want only the lost incarnation replaced", name, commands[0].ReplaceNode)
		}
	}
}

func TestBootstrapDisabled(t *testing.T) {
	for name, c := range map[string]struct {
		disabled bool
		members  incarnations // of the seed's cluster
		want     error
	}{
		"enabled":                          {false, nil, nil},
		"all disks are empty":              {true, nil, errBootstrapDisabled},
		"cluster formed with this disk":    {true, incarnations{1: 10}, nil},
		"cluster formed without this disk": {true, incarnations{1: 9}, errForeignDisk{1, 2}},
	} {
		m := newManagerWithPeer(storage.Node{NodeID: 1, Incarnation: 10}, handshake{Node: 2, BootstrapMembers: c.members},
			Options{Join: []string{"a"}, DisableBootstrap: c.disabled})
		if _, err := m.agreeOnInitialMembers(); !errors.Is(err, c.want) {
			t.Errorf("%s: got error %v, want %v", name, err, c.want)
		}
	}
}

func TestBootstrapRequiresClaim(t *testing.T) {
	errClaimed := errors.New("already claimed")
	claim := func(_ context.Context, disks string) error {
		if disks != "1:a" {
			return errClaimed
		}
		return nil
	}
	for name, c := range map[string]struct {
		disk    uint64
		members incarnations // of the seed's cluster
		want    error
	}{
		"claimed with this disk":        {10, nil, nil},
		"claimed with a lost disk":      {11, nil, errClaimed},
		"cluster formed with this disk": {11, incarnations{1: 11}, nil},
		"cluster survived a lost disk":  {11, incarnations{1: 10}, errForeignDisk{1, 2}},
	} {
		m := newManagerWithPeer(storage.Node{NodeID: 1, Incarnation: c.disk},
			handshake{Node: 2, BootstrapMembers: c.members}, Options{Join: []string{"a"}, ClaimBootstrap: claim})
		if _, err := m.agreeOnInitialMembers(); !errors.Is(err, c.want) {
			t.Errorf("%s: got error %v, want %v", name, err, c.want)
		}
	}
}
