package replicamgr

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// fakeSubmitter counts commands and returns a fixed result.
type fakeSubmitter struct {
	calls  int
	result metadata.Result
}

func (s *fakeSubmitter) Submit(context.Context, metadata.Command) (metadata.Result, error) {
	s.calls++
	return s.result, nil
}

// newManagerWithLoss returns a Manager on node 1 that has lost replica 7 of Raft group 300.
func newManagerWithLoss(submitter *fakeSubmitter, p *metadata.Partition) *Manager {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	i := metadata.NewMachine().Image()
	for id := range metadata.NodeID(3) {
		i.Nodes[id+1] = &metadata.Node{ID: id + 1}
	}
	p.RaftGroup, p.Topic = 300, "t"
	i.Topics["t"] = &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{p}}
	i.RaftGroups[300] = metadata.RaftGroupRef{Topic: "t"}
	nodeCtx.SetImage(i)
	mgr := &Manager{nodeCtx: nodeCtx, lost: newLossTracker(), Options: Options{Metadata: submitter}}
	mgr.markLost(metadata.PlacedReplica{Partition: p, Replica: metadata.Replica{ID: 7, Node: 1}},
		errors.New("a byte is wrong"))
	return mgr
}

// The metadata deletes a leaving replica on request. Its node must therefore request replacement
// only when a current image shows that another replica has the log.
func TestLeavingReplicaRetainedUntilSuccessorHasLog(t *testing.T) {
	leaving := []metadata.Replica{{ID: 7, Node: 1}}
	for _, c := range []struct {
		name      string
		next      metadata.Replica
		old       bool // the image is stale
		wantCalls int
	}{
		{"successor is pending", metadata.Replica{ID: 8, Node: 2, Pending: true}, false, 0},
		{"successor has the log", metadata.Replica{ID: 8, Node: 2}, false, 1},
		{"stale image", metadata.Replica{ID: 8, Node: 2}, true, 0},
	} {
		submitter := &fakeSubmitter{}
		mgr := newManagerWithLoss(submitter, &metadata.Partition{
			Replicas: []metadata.Replica{c.next}, Leaving: leaving,
		})
		mgr.upToDate.Store(!c.old)
		if done := mgr.requestReplacement(mgr.Lost()[0]); submitter.calls != c.wantCalls || done == c.old {
			t.Errorf("%s: submitted %d commands, want %d", c.name, submitter.calls, c.wantCalls)
		}
	}
}

// fakeMembership returns a fixed result from IsReplicaExpendable.
type fakeMembership struct {
	Membership
	expendable, known bool
}

func (m fakeMembership) IsReplicaExpendable(storage.RaftGroupID) (expendable, known bool) {
	return m.expendable, m.known
}

// Of three voters, one is lost and one is down or lagging. The corrupt replica may then hold the
// only copy of acknowledged writes.
func TestCorruptReplicaRetainedWhileNeeded(t *testing.T) {
	three := metadata.Partition{
		Replicas: []metadata.Replica{{ID: 7, Node: 1}, {ID: 18, Node: 2, Pending: true}, {ID: 9, Node: 3}},
		Leaving:  []metadata.Replica{{ID: 8, Node: 2, Lost: true}},
	}
	for _, c := range []struct {
		name              string
		expendable, known bool
		wantCalls         int
	}{
		{"no leader", false, false, 0},
		{"no quorum without the replica", false, true, 0},
		{"in-sync quorum without the replica", true, true, 1},
	} {
		submitter, p := &fakeSubmitter{}, three
		mgr := newManagerWithLoss(submitter, &p)
		mgr.Membership = fakeMembership{nil, c.expendable, c.known}
		mgr.upToDate.Store(true)
		// Without a leader, the retry must be prompt, because elections are quick.
		if done := mgr.requestReplacement(mgr.Lost()[0]); submitter.calls != c.wantCalls || done != c.known {
			t.Errorf("%s: submitted %d commands, want %d; done = %v", c.name, submitter.calls, c.wantCalls, done)
		}
		if reason := mgr.Lost()[0].NotReplacedReason; (reason == "") != (c.wantCalls > 0) {
			t.Errorf("%s: unexpected NotReplacedReason %q", c.name, reason)
		}
	}
}

// Rejected replacement requests must not fill the metadata log.
func TestRejectedReplacementBacksOff(t *testing.T) {
	submitter := &fakeSubmitter{result: metadata.Result{Err: protocol.Errorf(kerr.KafkaStorageError, "no")}}
	mgr := newManagerWithLoss(submitter, &metadata.Partition{
		Replicas: []metadata.Replica{{ID: 7, Node: 1}, {ID: 8, Node: 2}},
	})
	mgr.upToDate.Store(true)
	loss, now := mgr.Lost()[0].Replica, time.Unix(0, 0)
	mgr.requestReplacement(mgr.Lost()[0])
	if len(mgr.lost.dueForReplacement(mgr.nodeCtx.Now())) > 0 || mgr.Lost()[0].NotReplacedReason == "" {
		t.Error("rejected replacement has no backoff or no reason")
	}
	delete(mgr.lost.backoffs, storage.ReplicaID(loss))
	tries := 0
	for end := now.Add(time.Hour); now.Before(end); now = now.Add(minReplaceBackoff) {
		for range mgr.lost.dueForReplacement(now) {
			mgr.lost.backOff(loss, now)
			tries++
		}
	}
	if tries < 10 || tries > 15 {
		t.Errorf("got %d attempts in an hour, want 10 to 15", tries)
	}
}
