package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A producer's sequences are independent in each partition, so they often coincide.
func TestRejectionExplainsOnlyGapOfItsPartition(t *testing.T) {
	gap := protocol.Errorf(kerr.OutOfOrderSequenceNumber, "gap")

	for name, test := range map[string]struct {
		next producerBatch
		want *protocol.Error
	}{
		"same partition":  {next: producerBatch{first: 8}, want: errFollowsRejection},
		"other partition": {next: producerBatch{partition: 1, first: 8}, want: gap},
		"other topic":     {next: producerBatch{topic: metadata.TopicID{1}, first: 8}, want: gap},
	} {
		r := connectionRejections{clock: actors.Goroutines{}}
		r.record(producerBatch{first: 5, last: 7}, errReplicationTimeout)

		if got := r.explainGap(test.next, gap); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestRecentRejectionsAreBounded(t *testing.T) {
	r := connectionRejections{clock: actors.Goroutines{}}

	for producer := range int64(2 * maxRecentRejections) {
		r.record(producerBatch{producer: producer}, errReplicationTimeout)
	}

	if got := len(r.recent); got != maxRecentRejections {
		t.Errorf("recent rejections = %d, want %d", got, maxRecentRejections)
	}
}
