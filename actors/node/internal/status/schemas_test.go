package status

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node/internal/poolmon"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestHealthReportsOverdueSchemaWork(t *testing.T) {
	o := newJoinedObserver()
	o.Pools = &poolmon.Monitor{TenantName: func(fairshare.ID) string { return "User:alice" }}
	o.Registry = stubRegistry{{Pool: "schema_compilation", Running: true, Age: time.Minute}}
	snap := o.localSnapshot()
	snap.Reports = map[metadata.NodeID]clusterhealth.Report{
		o.nodeCtx.ID: {Node: o.nodeCtx.ID, Conditions: o.nodeConditions()},
	}
	const want = "a registry request from User:alice is still running in pool schema_compilation"
	problems := snap.Assess().Problems
	if !slices.ContainsFunc(problems, func(p clusterhealth.Problem) bool {
		return p.Kind == clusterhealth.SchemaWorkOverdue && !p.Harmless() && p.MS == 60_000 && p.Reason == want
	}) {
		t.Errorf("got %+v, want the problem %q", problems, want)
	}
}
