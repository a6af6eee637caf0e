package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// A follower can expose records before a leader with a slow disk does. The leader must not report
// them as truncated.
func TestLogEndIncludesUncommittedRecords(t *testing.T) {
	n := newSingleNode(t)
	n.produce(batch.Record{Value: []byte("a")})
	before := n.ref.View()
	n.stallWrites = true
	n.ref.Append(&AppendRequest{
		Batches: batch.Build([]batch.Record{{Value: []byte("b")}, {Value: []byte("c")}}),
		Epoch:   -1,
		Done:    func(AppendResult) {},
	})
	v := n.ref.View()
	if v.HighWatermark != before.HighWatermark {
		t.Fatalf("the high watermark is %d before anything is written", v.HighWatermark)
	}
	if want := before.HighWatermark + 2; v.LogEnd() != want {
		t.Errorf("the log ends at %d, want %d", v.LogEnd(), want)
	}
	if epoch, end := v.EpochEnd(v.Epoch); epoch != v.Epoch || end != v.LogEnd() {
		t.Errorf("the leader's epoch ends at (%d, %d), want (%d, %d)", epoch, end, v.Epoch, v.LogEnd())
	}
}
