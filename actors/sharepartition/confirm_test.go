package sharepartition

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// A stale leader must not deliver records that were accepted under its successor.
func TestDeposedLeaderRejectsFetch(t *testing.T) {
	d := newTestHost(t)
	d.produce(4)
	d.join("a")
	d.deposed.Store(true)
	stateErr := make(chan *kerr.Error, 1)
	next := sharestate.State{LeaderEpoch: d.target.Replica.View().Epoch + 1}
	d.executeStateCommand(sharestate.Command{Op: sharestate.Read, Key: d.target.Key, State: next},
		func(is sharestate.State, _ *kerr.Error) {
			is.Snapshot = sharedelivery.Snapshot{Start: 4}
			d.executeStateCommand(sharestate.Command{Op: sharestate.Write, Key: d.target.Key, State: is},
				func(_ sharestate.State, err *kerr.Error) { stateErr <- err })
		})
	if err := <-stateErr; err != nil {
		t.Fatal(err)
	}
	result := make(chan FetchResult, 1)
	d.Fetch(d.target, &FetchRequest{
		Member:     "a",
		Settings:   d.settings(),
		MaxBytes:   1 << 20,
		MaxRecords: 4,
		Done:       func(t FetchResult) { result <- t },
	})
	got := <-result
	d.checkBatches("fetch from the stale leader", got.Acquired)
	if got.Err == nil || got.Err.Kafka != kerr.NotLeaderForPartition {
		t.Errorf("got %v, want NOT_LEADER_OR_FOLLOWER", got.Err)
	}
	if n := d.Stats(t.Context()).FirstDeliveries; n != 0 {
		t.Errorf("got %d deliveries, want 0", n)
	}
}

// A multi-partition fetch uses OnAcquired to compute the remaining limit for the next partition.
func TestOnAcquiredCalledBeforeDone(t *testing.T) {
	d := newTestHost(t)
	d.produce(4)
	d.join("a")
	var held FetchResult
	result := make(chan FetchResult, 1)
	d.Fetch(d.target, &FetchRequest{
		Member: "a", Settings: d.settings(), MaxBytes: 1 << 20, MaxRecords: 3,
		OnAcquired: func(t FetchResult) { held = t }, Done: func(t FetchResult) { result <- t },
	})
	got := <-result
	d.checkBatches("Done", got.Acquired, acquired(0, 2, 1))
	d.checkBatches("OnAcquired", held.Acquired, acquired(0, 2, 1))
	if len(held.Records) != len(got.Records) {
		t.Errorf("got %d bytes in OnAcquired and %d in Done, want equal", len(held.Records), len(got.Records))
	}
}

// A stale leader must not renew locks, because its successor does not know about them.
func TestDeposedLeaderRejectsRenewal(t *testing.T) {
	d := newTestHost(t)
	d.produce(4)
	d.join("a")
	d.checkBatches("a fetches", d.fetch("a", 4), acquired(0, 3, 1))
	if err := d.ackRange("a", sharedelivery.Renew, 0, 3); err != nil {
		t.Errorf("renew on the leader: %v", err)
	}
	d.deposed.Store(true)
	if err := d.ackRange("a", sharedelivery.Renew, 0, 3); err != kerr.NotLeaderForPartition {
		t.Errorf("renew: got %v, want NOT_LEADER_OR_FOLLOWER", err)
	}
	both := []sharedelivery.AckBatch{
		{First: 0, Last: 1, Types: []int8{int8(sharedelivery.Accept), int8(sharedelivery.Renew)}},
	}
	if err := d.sendAcks("a", both); err != kerr.NotLeaderForPartition {
		t.Errorf("accept and renew: got %v, want NOT_LEADER_OR_FOLLOWER", err)
	}
	if err := d.accept("a", 2, 3); err != nil { // persisted before the next leader reads the state
		t.Errorf("accept by member a: %v", err)
	}
}
