package metaclient

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Older versions crash on an unknown command, even if it would be rejected. Such a command must not
// enter the log while older nodes may exist.
func TestProposeRejectsCommandsAboveFeatureLevel(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	o := New(nodeCtx, 1<<20)
	for _, w := range []struct {
		level    int16
		command  metadata.Command
		rejected bool
	}{
		{2, metadata.Command{AlterCredentials: &metadata.AlterCredentials{Bootstrap: true}}, true},
		{2, metadata.Command{DeleteACLs: &metadata.DeleteACLs{}}, true},
		{2, metadata.Command{AlterConfigs: &metadata.AlterConfigs{}}, false},
		{3, metadata.Command{AlterCredentials: &metadata.AlterCredentials{Bootstrap: true}}, false},
	} {
		nodeCtx.SetImage(&metadata.Image{Levels: map[string]int16{metadata.ClusterVersion: w.level}})
		var got Outcome
		o.Propose(w.command, 1, func(out Outcome) { got = out })
		if rejected := got.Code == kerr.UnsupportedVersion.Code; rejected != w.rejected || rejected == got.NotLeader {
			t.Errorf("%+v at level %d: %+v", w.command, w.level, got)
		}
	}
}

// A change must not be applied after its client was notified that it expired before submission.
func TestSubmitRejectsExpiredContext(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	o := New(nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}}), 1<<20)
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
	o := New(nodeCtx, 1<<20)
	for code, want := range map[int16]string{
		0: "the change was committed", kerr.InvalidRequest.Code: "nothing was changed",
	} {
		if err := o.waitForApplied(ctx, Outcome{Index: 2, Code: code}); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("code %d: %v", code, err)
		}
	}
}
