package handler_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// A fetch whose LastFetchedEpoch diverges from the log immediately returns the divergence point, or
// an error for an unknown epoch.
func TestFetchReturnsDivergingEpoch(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(3))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	epoch := c.offsetAt(11, -1).LeaderEpoch
	for _, want := range []struct {
		offset         int64
		last           int32
		code           int16
		divergingEpoch int32 // -1 if the log does not diverge
		end            int64
		records        bool
	}{
		{offset: 0, last: -1, divergingEpoch: -1, end: -1, records: true},
		{offset: 1, last: epoch, divergingEpoch: -1, end: -1, records: true},
		// An epoch that ends at the log start was trimmed or empty, not truncated.
		{offset: 0, last: epoch - 1, divergingEpoch: -1, end: -1, records: true},
		{offset: 2, last: epoch - 1, divergingEpoch: epoch - 1, end: 0},
		{offset: 7, last: epoch, divergingEpoch: epoch, end: 3},
		{offset: 2, last: epoch + 1, code: kerr.OffsetOutOfRange.Code, divergingEpoch: -1, end: -1},
	} {
		r, topic, partition := c.fetchRequest(12, want.offset)
		r.MaxWaitMillis, r.MinBytes, partition.LastFetchedEpoch = longPollMillis, 1, want.last
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		got := sendRequest[*kmsg.FetchResponse](c, r).Topics[0].Partitions[0]
		if got.ErrorCode != want.code || got.DivergingEpoch.Epoch != want.divergingEpoch ||
			got.DivergingEpoch.EndOffset != want.end || len(got.RecordBatches) > 0 != want.records {
			t.Errorf("offset %d after epoch %d: %+v, want %+v", want.offset, want.last, got, want)
		}
	}
}
