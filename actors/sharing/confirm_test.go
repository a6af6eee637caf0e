package sharing

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/raft/delivery"
	"github.com/troupe-mq/troupe/raft/share"
)

// A leader that was deposed, and shows itself as one still, has records to hand out that were
// accepted at the next one. Nobody gets them.
func TestADeposedLeaderHandsOutNothing(t *testing.T) {
	d := open(t)
	d.produce(4)
	d.admit("a")
	d.deposed.Store(true)
	kept := make(chan *kerr.Error, 1)
	next := share.State{LeaderEpoch: d.at.Replica.View().Epoch + 1}
	d.state(share.Command{Act: share.Read, Key: d.at.Key, Is: next}, func(is share.State, _ *kerr.Error) {
		is.Saved = delivery.Saved{Start: 4}
		d.state(share.Command{Act: share.Write, Key: d.at.Key, Is: is}, func(_ share.State, err *kerr.Error) { kept <- err })
	})
	if err := <-kept; err != nil {
		t.Fatal(err)
	}
	told := make(chan Taken, 1)
	d.Take(d.at, &Take{Member: "a", Settings: d.settings(), MaxBytes: 1 << 20, MaxRecords: 4, Done: func(t Taken) { told <- t }})
	got := <-told
	d.is("a takes what is done with", got.Acquired)
	if got.Err == nil || got.Err.Kafka != kerr.NotLeaderForPartition {
		t.Errorf("a is not sent to the next leader: %v", got.Err)
	}
	if n := d.Read(t.Context()).First; n != 0 {
		t.Errorf("%d records count as handed out", n)
	}
}
