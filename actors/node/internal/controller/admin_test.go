package controller

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Declaring a disk lost again, after the node has rejoined with a new disk, produces a warning.
func TestPlanReplacementWarnsIfNodeRejoined(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 2, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	submit := registerNodes(t, nodeCtx)
	o := New(nodeCtx, Options{})
	for _, step := range []struct {
		command metadata.Command
		want    string
	}{
		{metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 2}}, ""},
		{metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 2, Incarnation: 22}}},
			"node 2 has rejoined with a new disk"},
	} {
		if r, err := submit(t.Context(), step.command); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		r, err := o.evaluateReplacement(2)
		if got := strings.Join(r.Consequences, ", "); err != nil || (got == "") != (step.want == "") ||
			!strings.Contains(got, step.want) {
			t.Errorf("got %q, %v, want %q", got, err, step.want)
		}
	}
}
