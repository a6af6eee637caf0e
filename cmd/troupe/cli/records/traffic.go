package records

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// trafficStats contains estimated totals for log ranges, extrapolated from a sample.
type trafficStats struct {
	batches, records, bytes float64
	offsets, read           int64   // total and sampled offsets
	sizes                   []int32 // sampled batch sizes in bytes
}

func (t *trafficStats) add(more trafficStats) {
	t.batches += more.batches
	t.records += more.records
	t.bytes += more.bytes
	t.offsets += more.offsets
	t.read += more.read
	t.sizes = append(t.sizes, more.sizes...)
}

// samplePartition reads about maxBytes of batches and extrapolates the totals to the partition's
// whole range.
func (r *rangeReader) samplePartition(
	ctx context.Context, d kadm.TopicDetail, partition int32, maxBytes int64,
) (stats trafficStats, err error) {
	begin, stop := r.next[d.Topic][partition].At, r.stop[d.Topic][partition].At
	stats.offsets = max(stop-begin, 0)

	for stats.read < stats.offsets && stats.bytes < float64(maxBytes) {
		batches, err := r.fetchBatches(ctx, d, partition, begin+stats.read)
		if err != nil {
			return stats, err
		}

		for _, b := range batches {
			if stats.bytes >= float64(maxBytes) {
				break
			}
			if b.BaseOffset() < stop && !b.Control() {
				size := int32(len(b))
				stats.add(trafficStats{
					batches: 1, records: float64(b.Count()), bytes: float64(size), sizes: []int32{size},
				})
			}
			stats.read = min(b.NextOffset(), stop) - begin
		}
		if len(batches) == 0 {
			stats.read = stats.offsets // The remainder was compacted.
		}
	}

	if 0 < stats.read && stats.read < stats.offsets {
		scale := float64(stats.offsets) / float64(stats.read)
		stats.batches *= scale
		stats.records *= scale
		stats.bytes *= scale
	}
	return stats, nil
}

// fetchBatches fetches about 1 MiB of batches at offset from the leader without decoding their
// records.
func (r *rangeReader) fetchBatches(
	ctx context.Context, d kadm.TopicDetail, partition int32, offset int64,
) ([]batch.Batch, error) {
	got, err := readRange(ctx, r.Session, d, partition, offset, 1<<20)
	if err == nil && len(got.Batches) == 0 && len(got.RecordBatches) > 0 { // The first batch is never truncated.
		err = fmt.Errorf(
			"data at offset %d is not in the record batch format of Kafka 0.11 or later: start at a later offset",
			offset)
	}
	return got.Batches, err
}
