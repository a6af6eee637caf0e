//go:build !race

package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ValidateBatch runs the Produce checks that follow header validation, for use in benchmarks.
func ValidateBatch(c Cluster, t *metadata.Topic, b batch.Batch) *protocol.Error {
	d := newBatchValidator(c, t)
	_, err := d.validate(b)
	if t.Settings().MinInSync > 1 {
		return protocol.Errorf(kerr.NotEnoughReplicas, "")
	}
	return err
}
