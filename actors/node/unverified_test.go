package node

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Open to all are the questions alone by which a node is recognised and lets itself be let in.
func TestWhatIsOpenToAll(t *testing.T) {
	table := unverifying(t).rpcs
	open := slices.DeleteFunc(table.Names(), func(name string) bool { return !table.Open(name) })
	if want := []string{"enter", "hello", "run"}; !slices.Equal(open, want) {
		t.Errorf("%q are answered to whoever asks, want %q", open, want)
	}
}

func unverifying(t *testing.T) *Node {
	n := &Node{nodeCtx: nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})}
	n.space = logmgr.NewSpace(n.nodeCtx, logmgr.SpaceOptions{Store: memory.New(), Unwritten: func() int64 { return 0 }})
	n.leaders = leadership.New(n.nodeCtx, &replicamgr.Replicas{}, n.space)
	n.members = membership.New(n.nodeCtx, membership.Options{})
	n.registerRPCHandlers()
	n.nodeCtx.SetIdentity(&storage.Node{NodeID: 1}) // no founder: it verifies nobody
	return n
}

// Who was not seen to be a member is told nothing and changes nothing, whatever it asks; a node
// that loses its link hears that its questions failed.
func TestWhoWasNotVerifiedIsToldNothing(t *testing.T) {
	for _, kind := range unverifying(t).rpcs.Names() {
		n, answers := unverifying(t), []error(nil)
		if n.rpcs.Open(kind) {
			continue
		}
		r := receiver{n}
		r.Ask(7, kind, []byte{1}, func(body []byte, err error) {
			if body != nil {
				t.Errorf("%s: a stranger is told %q", kind, body)
			}
			answers = append(answers, err)
		})
		if len(answers) > 0 || n.leaders.NoLeader(7) {
			t.Errorf("%s: a stranger is answered %v", kind, answers)
		}
		if n.members.Unlinked(7); len(answers) != 1 || answers[0] == nil {
			t.Errorf("%s: when its link is gone it hears %v", kind, answers)
		}
	}
}
