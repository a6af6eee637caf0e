package status

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node/internal/poolmon"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type suspendedWorker []clusterhealth.Suspension

func (w suspendedWorker) SuspendedWork() []clusterhealth.Suspension { return w }

func TestHealthListsSuspendedWorkByReason(t *testing.T) {
	o := newTestObserver(actors.Goroutines{}, funcTransport{}, stubDeps{})
	o.Pools = &poolmon.Monitor{}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // the stub coordinator never responds
	expectAt := func(seconds int64, want ...string) {
		t.Helper()
		o.trackSuspendedWork(time.Unix(seconds, 0))
		snap := o.localSnapshot()
		snap.Reports = map[metadata.NodeID]clusterhealth.Report{o.nodeCtx.ID: o.buildReport(ctx)}
		var got []string
		for _, p := range snap.Assess().Problems {
			if p.Kind == clusterhealth.WorkSuspended && p.Harmless() {
				got = append(got, p.Reason)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("after %d s: got %q, want %q", seconds, got, want)
		}
	}
	o.Workers = []BackgroundWorker{suspendedWorker{
		{Work: "retention", Detail: "no time"},
		{RaftGroup: 256, Work: "compaction", Detail: "no space"},
		{RaftGroup: 257, Work: "compaction", Detail: "backup"},
		{RaftGroup: 258, Work: "compaction", Detail: "no space"},
	}}
	expectAt(0)
	expectAt(4)
	expectAt(5, "retention: no time", "compaction: no space (2 partitions)", "compaction: backup")
	o.Workers = nil
	expectAt(6)
}
