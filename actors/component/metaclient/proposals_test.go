package metaclient

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var (
	mallory = fairshare.Tenant{ID: 1}
	alice   = fairshare.Tenant{ID: 2}
	admin   = fairshare.Tenant{ID: 3, Admin: true}
)

func TestTenantIsolationPendingProposals(t *testing.T) {
	p := proposalBudget{maxBytes: 64 * proposalOverheadBytes}
	for i, tenant := range []fairshare.Tenant{mallory, alice, admin} {
		acquired := 0
		for p.tryAcquire(tenant, 0) {
			acquired++
		}
		if want := []int{64, 8, 4}[i]; acquired != want {
			t.Errorf("tenant %v has %d pending proposals, want %d", tenant, acquired, want)
		}
	}
}

// Commands of timed-out clients stay pending while the disk is stalled. The budget must bound them
// and be released on completion.
func TestProposalBudgetLimitsPendingCommands(t *testing.T) {
	p := proposalBudget{maxBytes: 10 * proposalOverheadBytes}
	acquired := 0
	for p.tryAcquire(mallory, proposalOverheadBytes) {
		acquired++
	}
	if acquired != 5 {
		t.Errorf("acquired %d proposals, want 5", acquired)
	}
	p.release(mallory, proposalOverheadBytes)
	if !p.tryAcquire(mallory, 0) {
		t.Error("released memory could not be reacquired")
	}
	p.release(mallory, 0)
	for range acquired - 1 {
		p.release(mallory, proposalOverheadBytes)
	}
	if !p.tryAcquire(mallory, 1<<30) || p.tryAcquire(mallory, 0) {
		t.Error("an oversized command must be admitted, and must exclude other commands")
	}
	if p.release(mallory, 1<<30); p.usage.Total() != 0 {
		t.Errorf("%d bytes still reserved, want 0", p.usage.Total())
	}
}

// With an exhausted budget, peers get a retriable response and local clients get the reason.
func TestSubmitRejectedWhenBudgetExhausted(t *testing.T) {
	op := &Client{
		node: nodectx.New(nodectx.Options{
			ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler),
		}),
		proposals: proposalBudget{maxBytes: 1},
	}
	op.proposals.usage.Add(fairshare.Tenant{}, 1)
	c := metadata.Command{FormCluster: &metadata.FormCluster{ClusterID: "x"}}
	body, err := c.Encode()
	if err != nil {
		t.Fatal(err)
	}
	responses := 0
	table := rpc.NewRegistry(op.node)
	submitRPC.HandleAsync(table, op.handleSubmit)
	table.Dispatch(2, "submit", body, func(resp []byte, err error) {
		responses++
		var o Outcome
		if err := json.Unmarshal(resp, &o); err != nil || !o.NotLeader {
			t.Errorf("%s, %v", resp, err)
		}
	})
	if responses != 1 {
		t.Errorf("got %d responses, want 1", responses)
	}
	if o, err := op.submitLocal(context.Background(), c, len(body)); err != nil || !o.NotLeader || !o.Full {
		t.Errorf("%+v, %v", o, err)
	}
	if err := notAcceptedError(true); !strings.Contains(err.Error(), "capacity") {
		t.Error(err)
	}
	if op.proposals.usage.Total() != 1 {
		t.Errorf("%d bytes reserved, want 1", op.proposals.usage.Total())
	}
}
