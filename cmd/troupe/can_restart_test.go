package main

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/actors/web/httpapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// recoveringCluster reports stop blockers only for the first request.
type recoveringCluster struct {
	httpapi.Node
	recovered atomic.Bool
}

func (c *recoveringCluster) StopBlockers(context.Context, metadata.NodeID) []string {
	if c.recovered.Swap(true) {
		return nil
	}
	return append(slices.Repeat([]string{"t-0: common"}, 110), "u-0: rare")
}

func TestCanRestartSummarizesAndWaits(t *testing.T) {
	out, err := runAdmin(t, &recoveringCluster{}, "cluster", "can-restart", "1")
	if err == nil || strings.Count(out, "t-0") != 10 || !strings.Contains(out, "u-0: rare and 100 more") {
		t.Errorf("got %q, %v, want a summary and an error", out, err)
	}
	out, err = runAdmin(t, &recoveringCluster{}, "cluster", "can-restart", "1", "--wait")
	if err != nil || out != "waiting: t-0: common node 1 can be stopped" {
		t.Errorf("with --wait: got %q, %v", out, err)
	}
	if _, err = runAdmin(t, &fakeCluster{}, "cluster", "can-restart", "7", "--wait", "--timeout", "1ms"); err == nil {
		t.Error("an expired wait reported success")
	}
}
