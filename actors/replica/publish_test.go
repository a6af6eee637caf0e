package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

func TestLogSizePublishedWithLeadership(t *testing.T) {
	const valueBytes = 1000
	n := newSingleNode(t)
	n.produce(batch.Record{Value: make([]byte, valueBytes)})

	n.restart()

	checkEqual(t, "role", n.ref.View().Role, Leader)
	if size := n.ref.Bytes(); size < valueBytes {
		t.Errorf("got a log of %d bytes, want at least %d", size, valueBytes)
	}
}
