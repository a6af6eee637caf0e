package replicamgr

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// counting is metadata that only counts what it is asked for, and answers all the same.
type counting struct {
	asked  int
	answer metadata.Result
}

func (c *counting) Submit(context.Context, metadata.Command) (metadata.Result, error) {
	c.asked++
	return c.answer, nil
}

// losing is a Hosting on node 1 that lost replica 7 of shard 300.
func losing(answers *counting, p *metadata.Partition) *Manager {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	i := metadata.NewMachine().Image()
	for id := range metadata.NodeID(3) {
		i.Nodes[id+1] = &metadata.Node{ID: id + 1}
	}
	p.RaftGroup, p.Topic = 300, "t"
	i.Topics["t"] = &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{p}}
	i.RaftGroups[300] = metadata.RaftGroupRef{Topic: "t"}
	nodeCtx.SetImage(i)
	mgr := &Manager{nodeCtx: nodeCtx, lost: newLossTracker(), Options: Options{Submit: answers}}
	mgr.markLost(metadata.PlacedReplica{Partition: p, Replica: metadata.Replica{ID: 7, Node: 1}}, errors.New("a byte is wrong"))
	return mgr
}

// What a partition leaves is given up for the asking, and deleted: its node does not ask while
// nobody else has the log, nor while it does not know.
func TestTheLastWholeReplicaThatLeavesIsKept(t *testing.T) {
	leaving := []metadata.Replica{{ID: 7, Node: 1}}
	for _, c := range []struct {
		name  string
		next  metadata.Replica
		old   bool // the image
		asked int
	}{
		{"the next one has nothing yet", metadata.Replica{ID: 8, Node: 2, Pending: true}, false, 0},
		{"the next one has the log", metadata.Replica{ID: 8, Node: 2}, false, 1},
		{"the next one had the log when the node was last up", metadata.Replica{ID: 8, Node: 2}, true, 0},
	} {
		answers := &counting{}
		mgr := losing(answers, &metadata.Partition{Replicas: []metadata.Replica{c.next}, Leaving: leaving})
		mgr.upToDate.Store(!c.old)
		if answered := mgr.requestReplacement(mgr.Lost()[0]); answers.asked != c.asked || answered == c.old {
			t.Errorf("%s: __meta was asked %d times, want %d", c.name, answers.asked, c.asked)
		}
	}
}

// asked is a membership that was told by a leader, if there is one, what it can do without.
type asked struct {
	Membership
	spared, known bool
}

func (a asked) IsReplicaExpendable(storage.RaftGroupID) (spared, known bool) {
	return a.spared, a.known
}

// Of three voters one is lost already, and another one is down or far behind: neither has what they
// acknowledged together with the damaged one, in which all but a byte is good.
func TestADamagedReplicaIsKeptAsLongAsItIsNeeded(t *testing.T) {
	three := metadata.Partition{
		Replicas: []metadata.Replica{{ID: 7, Node: 1}, {ID: 18, Node: 2, Pending: true}, {ID: 9, Node: 3}},
		Leaving:  []metadata.Replica{{ID: 8, Node: 2, Lost: true}},
	}
	for _, c := range []struct {
		name          string
		spared, known bool
		asked         int
	}{
		{"nobody leads", false, false, 0},
		{"the leader has no majority without it", false, true, 0},
		{"a majority is in sync without it", true, true, 1},
	} {
		answers, p := &counting{}, three
		mgr := losing(answers, &p)
		mgr.Membership = asked{nil, c.spared, c.known}
		mgr.upToDate.Store(true)
		// a leader is elected within moments
		if answered := mgr.requestReplacement(mgr.Lost()[0]); answers.asked != c.asked || answered != c.known {
			t.Errorf("%s: __meta was asked %d times, want %d; it can wait: %v", c.name, answers.asked, c.asked, answered)
		}
		if reason := mgr.Lost()[0].NotReplacedReason; (reason == "") != (c.asked > 0) {
			t.Errorf("%s: the operator is told %q", c.name, reason)
		}
	}
}

// Many losses that cannot be made good do not fill the log of __meta.
func TestARefusedLossIsPutOffForLongerEachTime(t *testing.T) {
	answers := &counting{answer: metadata.Result{Err: protocol.Errorf(kerr.KafkaStorageError, "no")}}
	mgr := losing(answers, &metadata.Partition{Replicas: []metadata.Replica{{ID: 7, Node: 1}, {ID: 8, Node: 2}}})
	mgr.upToDate.Store(true)
	loss, now := mgr.Lost()[0].Replica, time.Unix(0, 0)
	mgr.requestReplacement(mgr.Lost()[0])
	if len(mgr.lost.dueForReplacement(mgr.nodeCtx.Now())) > 0 || mgr.Lost()[0].NotReplacedReason == "" {
		t.Error("what was refused is due at once")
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
		t.Errorf("tried %d times within an hour", tries)
	}
}
