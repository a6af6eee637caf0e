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

	if role, size := n.ref.View().Role, n.ref.Bytes(); role != Leader || size < valueBytes {
		t.Errorf("got role %v with %d bytes, want a leader with at least %d", role, size, valueBytes)
	}
}
