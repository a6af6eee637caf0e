package logmgr

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func expectSuspended(t *testing.T, mgr *Manager, want ...string) {
	t.Helper()
	var got []string
	for _, s := range mgr.SuspendedWork() {
		got = append(got, s.Detail)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got suspended work %q, want %q", got, want)
	}
}

func TestSkippedRetentionIsReported(t *testing.T) {
	mgr := testReplicas{}.newWorker(1 << 30).Manager
	mgr.nodeCtx.SetHealth(nodehealth.HealthyView(1))
	mgr.nodeCtx.SetImage(&metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{1: {}, 2: {}}})
	mgr.expireState(true)
	expectSuspended(t, mgr, reasonNoClusterTime)

	mgr.nodeCtx.SetImage(&metadata.Image{})
	mgr.expireState(true)
	expectSuspended(t, mgr)

	mgr.Metadata = syncFunc(func() error { return errors.New("no quorum") })
	mgr.expireState(true)
	expectSuspended(t, mgr, reasonStaleMetadata)
}

func TestSkippedCompactionIsReported(t *testing.T) {
	s := testReplicas{newTestLeader(t, 256), newTestLeader(t, 257)}
	s[0].produce(5, 5, 1<<20-1000)
	c := s.newWorker(1 << 20)
	c.nodeCtx.SetImage(s.image("compact", "delete"))
	c.skipAll(reasonNoClusterTime)
	expectSuspended(t, c.Manager, reasonNoClusterTime)
	for range 2 { // the second pass does not read the log
		c.compactAll(1)
		expectSuspended(t, c.Manager, reasonNoSpace)
	}

	c.suspended.beginPass(false, time.Now().Add(-overduePassDuration/2))
	expectSuspended(t, c.Manager, reasonNoSpace)
	c.suspended.beginPass(false, time.Now().Add(-2*overduePassDuration))
	expectSuspended(t, c.Manager, reasonSlowPass, reasonNoSpace)

	c.nodeCtx.SetImage(s.image("delete", "delete"))
	c.compactAll(1)
	expectSuspended(t, c.Manager)
}
