package replicamgr

import (
	"context"
	"errors"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// inlineHost runs each actor on the sender's goroutine.
type inlineHost struct{}

func (inlineHost) Spawn(_ string, a actors.Actor) (actors.Address, error) {
	return &inlineAddress{Actor: a}, nil
}

type inlineAddress struct {
	noopAddress
	actors.Actor
	box  []any
	busy bool
}

func (a *inlineAddress) Send(m any) {
	if a.box = append(a.box, m); a.busy {
		return
	}
	a.busy = true
	for len(a.box) > 0 {
		next := a.box
		a.box = nil
		a.HandleBatch(next)
	}
	a.busy = false
}

// disconnectedTransport has no connected peers.
type disconnectedTransport struct{ transport.Transport }

func (disconnectedTransport) Flush()                                      {}
func (disconnectedTransport) Up(metadata.NodeID) bool                     { return false }
func (disconnectedTransport) Send(metadata.NodeID, transport.RaftMessage) {}

// reportRecorder records the submitted membership reports.
type reportRecorder []metadata.MembershipReport

func (r *reportRecorder) Submit(_ context.Context, c metadata.Command) (metadata.Result, error) {
	*r = append(*r, c.ReportMembership.RaftGroups...)
	return metadata.Result{}, nil
}

// newManagerWithLeader returns a Manager whose replica 7 is the leader and sole voter. The metadata
// also lists replica 8, as of reportedIndex.
func newManagerWithLeader(t *testing.T, reportedIndex uint64) (*Manager, *reportRecorder) {
	t.Helper()
	placed := localAssignment(256)
	p := placed[256].Partition
	p.Version, p.ReportedIndex = 3, reportedIndex
	p.Replicas = append(p.Replicas, metadata.Replica{ID: 8, Node: 2})
	mgr, reports := newManagerWithImage(placed[256], 70, inlineHost{}), &reportRecorder{}
	mgr.nodeCtx.Transport, mgr.Writer, mgr.Metadata = disconnectedTransport{}, syncWriter{disk: mgr.Disk}, reports
	if err := errors.Join(mgr.Disk.Write([]storage.Append{bootstrapAppend(256)}), mgr.Disk.SetMaxCreatedReplica(7),
		mgr.addReplicas(placed)); err != nil {
		t.Fatal(err)
	}
	ref := mgr.replicas.Get(256)
	for range 1000 {
		ref.Send(&replica.Tick{Ticks: 1})
	}
	if v := ref.View(); v.Role != replica.Leader {
		t.Fatalf("replica did not become leader: %+v", v)
	}
	return mgr, reports
}

// After a forced recovery, the log may end before the last reported index. The membership must
// still be reported, or reassignments would never finish. A deposed leader's report is dropped.
func TestMembershipReportedAfterLogRewind(t *testing.T) {
	first, _ := newManagerWithLeader(t, 0)
	for _, reportedIndex := range []uint64{0, first.replicas.Get(256).View().Applied(), 500_000} {
		mgr, reports := newManagerWithLeader(t, reportedIndex)
		mgr.reportMembershipOnce(nil)
		if len(*reports) != 1 || (*reports)[0].Index <= reportedIndex || (*reports)[0].Version != 3 ||
			len((*reports)[0].Voters) != 1 {
			t.Errorf("reported index %d: got %+v, want one later report with one voter", reportedIndex, *reports)
		}
	}
	mgr, _ := newManagerWithLeader(t, 500_000)
	_, rewound := mgr.collectMembershipChanges(mgr.nodeCtx.Image(), false)
	if len(rewound) != 1 {
		t.Fatalf("got rewound reports %+v, want one", rewound)
	}
	rewound[0].epoch--
	if led := mgr.filterStillLeader(rewound); len(led) > 0 {
		t.Errorf("report from a previous epoch was accepted: %+v", led)
	}
}
