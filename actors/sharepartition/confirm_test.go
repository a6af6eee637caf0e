package sharepartition

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
)

// A leader that was deposed, and shows itself as one still, has records to hand out that were
// accepted at the next one. Nobody gets them.
func TestADeposedLeaderHandsOutNothing(t *testing.T) {
	d := open(t)
	d.produce(4)
	d.admit("a")
	d.deposed.Store(true)
	kept := make(chan *kerr.Error, 1)
	next := sharestate.State{LeaderEpoch: d.at.Replica.View().Epoch + 1}
	d.state(sharestate.Command{Op: sharestate.Read, Key: d.at.Key, State: next}, func(is sharestate.State, _ *kerr.Error) {
		is.Saved = sharedelivery.Saved{Start: 4}
		d.state(sharestate.Command{Op: sharestate.Write, Key: d.at.Key, State: is}, func(_ sharestate.State, err *kerr.Error) { kept <- err })
	})
	if err := <-kept; err != nil {
		t.Fatal(err)
	}
	told := make(chan FetchResult, 1)
	d.Fetch(d.at, &FetchRequest{Member: "a", Settings: d.settings(), MaxBytes: 1 << 20, MaxRecords: 4, Done: func(t FetchResult) { told <- t }})
	got := <-told
	d.is("a takes what is done with", got.Acquired)
	if got.Err == nil || got.Err.Kafka != kerr.NotLeaderForPartition {
		t.Errorf("a is not sent to the next leader: %v", got.Err)
	}
	if n := d.Stats(t.Context()).FirstDeliveries; n != 0 {
		t.Errorf("%d records count as handed out", n)
	}
}

// A fetch learns from Held how much is left for its next partition: without it, it would take all
// that it may from each.
func TestWhatIsHeldIsToldBeforeItIsHandedOut(t *testing.T) {
	d := open(t)
	d.produce(4)
	d.admit("a")
	var held FetchResult
	told := make(chan FetchResult, 1)
	d.Fetch(d.at, &FetchRequest{
		Member: "a", Settings: d.settings(), MaxBytes: 1 << 20, MaxRecords: 3,
		OnAcquired: func(t FetchResult) { held = t }, Done: func(t FetchResult) { told <- t },
	})
	got := <-told
	d.is("a is given", got.Acquired, acquired(0, 2, 1))
	d.is("a held", held.Acquired, acquired(0, 2, 1))
	if len(held.Records) != len(got.Records) {
		t.Errorf("%d bytes were held, and %d given", len(held.Records), len(got.Records))
	}
}

// Nor does it tell a member that it may keep records: the next leader does not know who has them.
func TestADeposedLeaderRenewsNothing(t *testing.T) {
	d := open(t)
	d.produce(4)
	d.admit("a")
	d.is("a takes", d.take("a", 4), acquired(0, 3, 1))
	if err := d.judge("a", sharedelivery.Renew, 0, 3); err != nil {
		t.Errorf("a renews at the leader: %v", err)
	}
	d.deposed.Store(true)
	if err := d.judge("a", sharedelivery.Renew, 0, 3); err != kerr.NotLeaderForPartition {
		t.Errorf("a renews: %v", err)
	}
	both := []sharedelivery.AckBatch{{First: 0, Last: 1, Types: []int8{int8(sharedelivery.Accept), int8(sharedelivery.Renew)}}}
	if err := d.report("a", both); err != kerr.NotLeaderForPartition {
		t.Errorf("a accepts one and renews another: %v", err)
	}
	if err := d.accept("a", 2, 3); err != nil { // it is kept before the next leader has read
		t.Errorf("a accepts: %v", err)
	}
}
