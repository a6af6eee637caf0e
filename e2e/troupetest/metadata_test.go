package troupetest

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// One of two disks loses its replica of __meta, which has no majority then, and holds everything
// else. The operator has __meta go on without it, nobody loses a record, and the node is whole
// again.
func TestTheMetadataGoesOnWithoutADamagedReplica(t *testing.T) {
	c := Start(t, Nodes(2), Topic("t", 3))
	acknowledged, err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("x")}).First()
	if err != nil {
		t.Fatal(err)
	}
	c.AwaitInSync("t", 2)
	c.Kill(2)
	m := c.nodeByID(2)
	for _, r := range m.image.Meta.Replicas {
		if r.Node == 2 {
			err = m.corruptLastEntry(r.ID)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	c.startNode(m)
	ctx, cancel := context.WithTimeout(t.Context(), operationTimeout)
	defer cancel()
	left := c.Broker(1).Node()
	for failed := errors.New("not tried"); failed != nil; <-time.After(50 * time.Millisecond) {
		p, err := left.PlanRecovery(ctx, nil)
		if err == nil && (len(p.Steps) != 1 || p.Steps[0].Name != "__meta" || len(p.Gone) > 0) {
			t.Fatalf("the plan is %+v", p)
		}
		if err == nil {
			_, err = left.Recover(ctx, nil, p.ID)
		}
		if failed = err; ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	c.awaitReady(m)
	c.AwaitInSync("t", 2)
	c.CheckAcknowledged(acknowledged)
	c.CheckReplicasEqual()
	for i, was := range m.image.Topics["t"].Partitions {
		if is := left.Image().Topics["t"].Partitions[i]; !slices.EqualFunc(was.Replicas, is.Replicas, func(a, b metadata.Replica) bool { return a.ID == b.ID }) {
			t.Errorf("t-%d had the replicas %v, and has %v", i, was.Replicas, is.Replicas)
		}
	}
}
