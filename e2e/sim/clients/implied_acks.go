package clients

import (
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// When a batch succeeds, librdkafka reports all earlier batches of that producer and partition as
// delivered, without an offset, and never sends them again. The idempotent producers do the same,
// so a broker that lets a batch overtake another loses acknowledged records.

// CheckImpliedAcks verifies that the batches which a later success acknowledged are in the log.
// starts holds the log start offsets of the partitions whose final logs have been read.
func (ld *Load) CheckImpliedAcks(starts map[history.Partition]int64) {
	stored := make(map[string]bool)
	for _, values := range ld.Observed {
		for _, value := range values {
			stored[value] = true
		}
	}

	for _, p := range ld.impliedAcks {
		start, wasRead := starts[p.partition.History()]
		mayBeTrimmed := p.minOffset < start
		if value := ld.History.Sends[p.records[0]].Value; wasRead && !mayBeTrimmed && !stored[value] {
			ld.ReportViolation(world.NoDataLoss, "%s-%d lacks %q, although its producer's next batch was acknowledged",
				p.partition.Topic, p.partition.Number, value)
		}
	}
}
