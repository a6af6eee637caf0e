package troupetest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// One of two nodes loses only its metadata replica, so the metadata Raft group loses quorum. Forced
// recovery restores the node without losing records or replacing partition replicas.
func TestMetadataRecoveryWithCorruptReplica(t *testing.T) {
	longtest.Require(t)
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
	ctx := polltest.Context(t)
	survivor := hooks.Node(c.Broker(1))
	for failed := errors.New("not tried"); failed != nil; <-time.After(50 * time.Millisecond) {
		p, err := survivor.PlanRecovery(ctx, nil)
		if err == nil && (len(p.Steps) != 1 || p.Steps[0].Name != "__meta" || len(p.Unrecoverable) > 0) {
			t.Fatalf("got plan %+v, want a single step for __meta", p)
		}
		if err == nil {
			_, err = survivor.Recover(ctx, nil, p.ID)
		}
		if failed = err; ctx.Err() != nil {
			t.Fatal(err)
		}
	}
	c.awaitReady(m)
	c.AwaitInSync("t", 2)
	c.CheckAcknowledged(acknowledged)
	c.CheckReplicasEqual()
	for i, before := range m.image.Topics["t"].Partitions {
		if after := survivor.Image().Topics["t"].Partitions[i]; !slices.EqualFunc(before.Replicas, after.Replicas,
			func(a, b metadata.Replica) bool { return a.ID == b.ID }) {
			t.Errorf("replicas of t-%d changed from %v to %v", i, before.Replicas, after.Replicas)
		}
	}
}
