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

// stage is a host whose actors have their turns in the goroutine that sends to them.
type stage struct{}

func (stage) Spawn(_ string, a actors.Actor) (actors.Address, error) { return &player{Actor: a}, nil }

type player struct {
	nobody
	actors.Actor
	box  []any
	busy bool
}

func (p *player) Send(m any) {
	if p.box = append(p.box, m); p.busy {
		return
	}
	p.busy = true
	for len(p.box) > 0 {
		next := p.box
		p.box = nil
		p.HandleBatch(next)
	}
	p.busy = false
}

// mute are links to nobody.
type mute struct{ transport.Transport }

func (mute) Flush()                                      {}
func (mute) Up(metadata.NodeID) bool                     { return false }
func (mute) Send(metadata.NodeID, transport.RaftMessage) {}

// noted are the members that __meta was told of.
type noted []metadata.MembershipReport

func (n *noted) Submit(_ context.Context, c metadata.Command) (metadata.Result, error) {
	*n = append(*n, c.SettleMembers.RaftGroups...)
	return metadata.Result{}, nil
}

// leading is a node on which replica 7 leads its shard alone. The metadata has seen it with
// replica 8, as of some entry.
func leading(t *testing.T, settled uint64) (*Manager, *noted) {
	t.Helper()
	placed := placedHere(256)
	p := placed[256].Partition
	p.Version, p.ReportedIndex = 3, settled
	p.Replicas = append(p.Replicas, metadata.Replica{ID: 8, Node: 2})
	mgr, told := seeing(placed[256], 70, stage{}), &noted{}
	mgr.nodeCtx.Transport, mgr.Writer, mgr.Submit = mute{}, direct{disk: mgr.Disk}, told
	if err := errors.Join(mgr.Disk.Write([]storage.Append{founded(256)}), mgr.Disk.SetMaxCreatedReplica(7), mgr.addReplicas(placed)); err != nil {
		t.Fatal(err)
	}
	ref := mgr.replicas.Get(256)
	for range 1000 {
		ref.Send(&replica.Tick{Ticks: 1})
	}
	if v := ref.View(); v.Role != replica.Leader {
		t.Fatalf("it does not lead: %+v", v)
	}
	return mgr, told
}

// A recovery had a shard go on with a log that ends before the entry as of which the metadata saw
// its members last. What it has now is believed all the same, or replicas would be on their way
// for ever; but not by the word of one that leads no more.
func TestMembersAreBelievedThoughTheLogWentBack(t *testing.T) {
	first, _ := leading(t, 0)
	for _, settled := range []uint64{0, first.replicas.Get(256).View().Applied(), 500_000} {
		mgr, told := leading(t, settled)
		mgr.reportMembershipOnce(nil)
		if len(*told) != 1 || (*told)[0].Index <= settled || (*told)[0].Version != 3 || len((*told)[0].Voters) != 1 {
			t.Errorf("last seen as of entry %d: the metadata is told %+v", settled, *told)
		}
	}
	mgr, _ := leading(t, 500_000)
	_, behind := mgr.collectMembershipChanges(mgr.nodeCtx.Image(), false)
	if len(behind) != 1 {
		t.Fatalf("it sees %+v", behind)
	}
	behind[0].epoch--
	if led := mgr.filterStillLeader(behind); len(led) > 0 {
		t.Errorf("who led before is believed: %+v", led)
	}
}
