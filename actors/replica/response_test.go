package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// Acknowledged records must be readable on any connection, so the view is published before the
// response is sent.
func TestViewPublishedBeforeResponse(t *testing.T) {
	n := newSingleNode(t)
	responses := 0

	for range 3 {
		n.ref.Append(&AppendRequest{
			Batches: batch.Build([]batch.Record{{Value: []byte("a")}, {Value: []byte("b")}}),
			Epoch:   -1,
			Done: func(a AppendResult) {
				if a.Err != nil {
					t.Fatal(a.Err)
				}
				if visible := n.ref.View().HighWatermark; visible < a.BaseOffset+2 {
					t.Errorf("offsets %d and %d were acknowledged at high watermark %d",
						a.BaseOffset, a.BaseOffset+1, visible)
				}
				responses++
			},
		})
	}

	n.ref.Send(&Trim{Offset: 2, Done: func(start int64, err *protocol.Error) {
		checkEqual(t, "trim error", err, nil)
		checkEqual(t, "log start in the trim response", start, 2)
		checkEqual(t, "log start in the view during the response", n.ref.View().LogStart, 2)
		responses++
	}})

	if responses != 4 {
		t.Fatalf("got %d responses, want 4", responses)
	}
}
