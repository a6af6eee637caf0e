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
	requireEqual(t, "high watermark before the write completes", v.HighWatermark, before.HighWatermark)
	checkEqual(t, "log end", v.LogEnd(), before.HighWatermark+2)
	epoch, end := v.EpochEnd(v.Epoch)
	checkEqual(t, "epoch returned by EpochEnd", epoch, v.Epoch)
	checkEqual(t, "end of the leader's epoch", end, v.LogEnd())
}
