package records

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// traffic is what was written to stretches of logs, as far as the part that was read tells.
type traffic struct {
	batches, records, bytes float64
	offsets, read           int64   // how many there are, and how many of them were read
	sizes                   []int32 // of the batches that were read
}

func (t *traffic) add(more traffic) {
	t.batches, t.records, t.bytes = t.batches+more.batches, t.records+more.records, t.bytes+more.bytes
	t.offsets, t.read, t.sizes = t.offsets+more.offsets, t.read+more.read, append(t.sizes, more.sizes...)
}

// sample reads the heads of a partition's batches, up to about so many bytes of batches, and takes
// the rest to be like them.
func (r *rangeReader) sample(ctx context.Context, d kadm.TopicDetail, partition int32, most int64) (t traffic, err error) {
	begin, stop := r.next[d.Topic][partition].At, r.stop[d.Topic][partition].At
	t.offsets = max(stop-begin, 0)
	for t.read < t.offsets && t.bytes < float64(most) {
		batches, err := r.batches(ctx, d, partition, begin+t.read)
		if err != nil {
			return t, err
		}
		for _, b := range batches {
			if t.bytes >= float64(most) {
				break
			}
			if b.BaseOffset() < stop && !b.Control() {
				size := int32(len(b))
				t.add(traffic{batches: 1, records: float64(b.Count()), bytes: float64(size), sizes: []int32{size}})
			}
			t.read = min(b.NextOffset(), stop) - begin
		}
		if len(batches) == 0 {
			t.read = t.offsets // the rest was cleaned away
		}
	}
	if 0 < t.read && t.read < t.offsets {
		all := float64(t.offsets) / float64(t.read)
		t.batches, t.records, t.bytes = t.batches*all, t.records*all, t.bytes*all
	}
	return t, nil
}

// batches are those that a partition's leader has from an offset on, unopened: a MiB of them.
func (r *rangeReader) batches(ctx context.Context, d kadm.TopicDetail, partition int32, offset int64) (all []batch.Batch, err error) {
	resp, err := fetchPartition(ctx, r.Session, d.Partitions[partition], d.ID, offset, 1<<20)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	for rest := resp.RecordBatches; len(rest) > 0; {
		b, after, whole := batch.Next(rest)
		if !whole && len(all) > 0 {
			break // the last one may be cut off, the first never is
		}
		if !whole {
			return nil, fmt.Errorf("what follows offset %d is not in batches as of Kafka 0.11: begin later", offset)
		}
		all, rest = append(all, b), after
	}
	return all, nil
}
