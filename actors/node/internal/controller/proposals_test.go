package controller

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Clients that do not wait for their changes leave them behind while nothing becomes durable: no
// more of them are taken than there is room for, neither from here nor from other nodes, and each
// is given back with its outcome.
func TestChangesThatNobodyWaitsForAreBounded(t *testing.T) {
	p := proposalBudget{maxBytes: 10 * proposalOverheadBytes}
	taken := 0
	for p.tryAcquire(proposalOverheadBytes) {
		taken++
	}
	if taken != 5 {
		t.Errorf("%d are taken, there is room for 5", taken)
	}
	p.release(proposalOverheadBytes)
	if !p.tryAcquire(0) {
		t.Error("what was given back is not taken again")
	}
	p.release(0)
	for range taken - 1 {
		p.release(proposalOverheadBytes)
	}
	if !p.tryAcquire(1<<30) || p.tryAcquire(0) {
		t.Error("a large one is taken alone")
	}
	if p.release(1 << 30); p.bytes != 0 {
		t.Errorf("%d bytes are left", p.bytes)
	}
}

// A node without room says that nothing was done, so that who asked tries again, and tells its own
// client why.
func TestNoRoomForAChange(t *testing.T) {
	op := &Controller{nodeCtx: nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)}), proposals: proposalBudget{maxBytes: 1, bytes: 1}}
	c := metadata.Command{FormCluster: &metadata.FormCluster{ClusterID: "x"}}
	body, err := c.Encode()
	if err != nil {
		t.Fatal(err)
	}
	asked := 0
	table := rpc.NewRegistry(op.nodeCtx)
	submitQuestion.HandleAsync(table, op.submitted)
	table.Dispatch(2, "submit", body, func(answer []byte, err error) {
		asked++
		var o outcome
		if err := json.Unmarshal(answer, &o); err != nil || !o.NotLeader {
			t.Errorf("%s, %v", answer, err)
		}
	})
	if asked != 1 {
		t.Errorf("%d answers", asked)
	}
	if o, err := op.submitHere(context.Background(), c, len(body)); err != nil || !o.NotLeader || !o.Full {
		t.Errorf("%+v, %v", o, err)
	}
	if err := notTaken(true); !strings.Contains(err.Error(), "room") {
		t.Error(err)
	}
	if op.proposals.bytes != 1 {
		t.Errorf("%d bytes", op.proposals.bytes)
	}
}
