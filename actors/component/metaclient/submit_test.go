package metaclient

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A change must not be applied after its client was notified that it expired before submission.
func TestSubmitRejectsExpiredContext(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	o := New(nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}}), 1<<20, 0)
	if _, err := o.Submit(ctx,
		metadata.Command{AlterConfigs: &metadata.AlterConfigs{}}); err != errExpiredBeforeSubmit ||
		protocol.Code(err) != kerr.RequestTimedOut.Code {
		t.Errorf("%v", err)
	}
}

// A lagging node that times out still reports whether the change was committed.
func TestWaitForAppliedTimeoutReportsOutcome(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	nodeCtx.SetImage(&metadata.Image{Index: 1})
	o := New(nodeCtx, 1<<20, 0)
	for code, want := range map[int16]string{
		0: "the change was committed", kerr.InvalidRequest.Code: "nothing was changed",
	} {
		if err := o.waitForApplied(ctx, Outcome{Index: 2, Code: code}); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("code %d: %v", code, err)
		}
	}
}
