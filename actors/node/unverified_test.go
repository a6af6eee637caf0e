package node

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Only the handshake and join RPCs may be called by unverified nodes.
func TestRPCsAllowedWithoutVerification(t *testing.T) {
	table := newUnbootstrappedNode(t).rpcs
	open := slices.DeleteFunc(table.Names(), func(name string) bool { return !table.AllowsUnverified(name) })
	if want := []string{"handshake", "join-cluster", "rollback-check"}; !slices.Equal(open, want) {
		t.Errorf("RPCs allowed without verification = %q, want %q", open, want)
	}
}

func newUnbootstrappedNode(t *testing.T) *Node {
	n := &Node{
		nodeCtx: nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)}),
	}
	n.space = logmgr.NewSpaceMonitor(n.nodeCtx, logmgr.SpaceOptions{
		Store: memory.New(), Writer: &backlogWriter{},
	})
	n.leaders = leadership.New(n.nodeCtx, &replicamgr.Replicas{}, n.space)
	n.members = membership.New(n.nodeCtx, membership.Options{})
	n.rpcs = rpc.NewRegistry(n.nodeCtx)
	n.registerRPCHandlers()
	n.nodeCtx.SetIdentity(&storage.Node{NodeID: 1}) // without initial members, no peer is verified
	return n
}

// RPCs from an unverified peer return no data and have no effect. They fail when the peer
// disconnects.
func TestUnverifiedPeerRPCsNotServed(t *testing.T) {
	for _, kind := range newUnbootstrappedNode(t).rpcs.Names() {
		n, responses := newUnbootstrappedNode(t), []error(nil)
		if n.rpcs.AllowsUnverified(kind) {
			continue
		}
		r := receiver{n}
		r.HandleRPC(7, kind, []byte{1}, func(body []byte, err error) {
			if body != nil {
				t.Errorf("%s: unverified peer received %q", kind, body)
			}
			responses = append(responses, err)
		})
		if len(responses) > 0 || n.leaders.IsIneligible(7) {
			t.Errorf("%s: RPC from an unverified peer was served: %v", kind, responses)
		}
		if n.members.OnPeerDisconnected(7); len(responses) != 1 || responses[0] == nil {
			t.Errorf("%s: got %v after disconnect, want one error", kind, responses)
		}
	}
}
