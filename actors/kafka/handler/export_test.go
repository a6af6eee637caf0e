package handler

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ValidateBatch runs the Produce checks that follow header validation, for use in benchmarks.
func ValidateBatch(t *metadata.Topic, b batch.Batch) *protocol.Error {
	d := &batchValidator{now: time.Now().UnixMilli(), settings: t.Settings()}
	_, err := d.validate(b)
	if t.Settings().MinInSync > 1 {
		return protocol.Errorf(kerr.NotEnoughReplicas, "")
	}
	return err
}
