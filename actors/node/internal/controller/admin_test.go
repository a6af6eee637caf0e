package controller

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Who declares a disk lost once more, after the node has come back with another one, is told.
func TestADiskIsDeclaredLostOnce(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 2, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	submit := register(t, nodeCtx)
	o := New(nodeCtx, Options{})
	for _, step := range []struct {
		command metadata.Command
		says    string
	}{
		{metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 2}}, ""},
		{metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 2, Incarnation: 22}}}, "node 2 is back with another disk"},
	} {
		if r, err := submit(t.Context(), step.command); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		r, err := o.PlanReplacement(2)
		if got := strings.Join(r.Consequences, ", "); err != nil || (got == "") != (step.says == "") || !strings.Contains(got, step.says) {
			t.Errorf("it says %q, %v, want %q", got, err, step.says)
		}
	}
}
