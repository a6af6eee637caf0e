package node

import (
	"slices"
	"testing"
)

// Only the handshake and join RPCs may be called by unverified nodes.
func TestRPCsAllowedWithoutVerification(t *testing.T) {
	table := newUnstartedNode(t, memoryEnv(), nil).local.rpcs
	open := slices.DeleteFunc(table.Names(), func(name string) bool { return !table.AllowsUnverified(name) })
	if want := []string{"clone-check", "handshake", "join-cluster", "rollback-check"}; !slices.Equal(open, want) {
		t.Errorf("RPCs allowed without verification = %q, want %q", open, want)
	}
}

// RPCs from an unverified peer return no data and have no effect. They fail when the peer
// disconnects.
func TestUnverifiedPeerRPCsNotServed(t *testing.T) {
	for _, kind := range newUnstartedNode(t, memoryEnv(), nil).local.rpcs.Names() {
		r, responses := newUnstartedNode(t, memoryEnv(), nil).receiver, []error(nil)
		if r.rpcs.AllowsUnverified(kind) {
			continue
		}
		r.HandleRPC(7, kind, []byte{1}, func(body []byte, err error) {
			if body != nil {
				t.Errorf("%s: unverified peer received %q", kind, body)
			}
			responses = append(responses, err)
		})
		if len(responses) > 0 || r.nodeCtx.Health().Of(7).Stopping || r.space.IsLow(7) {
			t.Errorf("%s: RPC from an unverified peer was served: %v", kind, responses)
		}
		if r.members.OnPeerDisconnected(7); len(responses) != 1 || responses[0] == nil {
			t.Errorf("%s: got %v after disconnect, want one error", kind, responses)
		}
	}
}
