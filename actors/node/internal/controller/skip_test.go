package controller

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// After all disks were restored nothing is proposed before ids were skipped, and they are skipped
// once.
func TestIDsAreSkippedFirst(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	noted := 0
	o := New(nodeCtx, Options{OnIDsSkipped: func() { noted++ }})
	failure := protocol.Errorf(kerr.NotController, "another one leads")
	for at, c := range []struct {
		rewound bool
		failed  *protocol.Error
		skips   int
	}{{false, nil, 0}, {true, failure, 1}, {true, nil, 1}, {true, nil, 0}} {
		nodeCtx.SetIdentity(&storage.Node{Rewound: c.rewound})
		skips, told := 0, 0
		o.afterSkip(func(m *replica.Command) {
			if skips++; m.Command.AllocateProducerIDs == nil || told > 0 {
				t.Errorf("%d: %+v is proposed", at, m.Command)
			}
			m.Done(replica.CommandResult{Failed: c.failed})
		}, func(r replica.CommandResult) {
			if told++; r.Failed != c.failed {
				t.Errorf("%d: it goes on with %+v", at, r)
			}
		})
		if skips != c.skips || told != 1 {
			t.Errorf("%d: ids were skipped %d times, what follows was told %d times", at, skips, told)
		}
	}
	nodeCtx.WaitForTasks()
	if noted != 1 {
		t.Errorf("it was noted %d times", noted)
	}
}
