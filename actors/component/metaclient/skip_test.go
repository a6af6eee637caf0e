package metaclient

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// After a full restore, IDs are skipped exactly once, before any other proposal.
func TestIDsSkippedBeforeFirstProposalAfterRestore(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	o := New(nodeCtx, 0, 0)
	failure := protocol.Errorf(kerr.NotController, "not the leader")
	for i, c := range []struct {
		rewound bool
		failed  *protocol.Error
		skips   int
	}{{false, nil, 0}, {true, failure, 1}, {true, nil, 1}, {true, nil, 0}} {
		nodeCtx.SetIdentity(&storage.Node{Rewound: c.rewound})
		skips, nextCalls := 0, 0
		o.ensureIDsSkipped(func(m *replica.Command) {
			if skips++; m.Command.AllocateProducerIDs == nil || nextCalls > 0 {
				t.Errorf("%d: unexpected proposal %+v", i, m.Command)
			}
			m.Done(replica.CommandResult{Failed: c.failed})
		}, func(r replica.CommandResult) {
			if nextCalls++; r.Failed != c.failed {
				t.Errorf("%d: unexpected result %+v", i, r)
			}
		})
		if skips != c.skips || nextCalls != 1 {
			t.Errorf("%d: unexpected counts: %d skips, %d calls to next", i, skips, nextCalls)
		}
	}
	select {
	case <-o.IDsSkipped():
	default:
		t.Error("IDsSkipped is not closed")
	}
}
