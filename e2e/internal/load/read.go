package load

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// readTimeout limits the time to read a final log.
const readTimeout = 2 * time.Minute

// ReadAll reads each partition of a topic up to its current end offset, omitting transaction
// markers.
func ReadAll(t testing.TB, c *cluster.Cluster, topic string, options ...kgo.Opt) []history.ConsumedRecord {
	t.Helper()

	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout(readTimeout))
	defer cancel()

	starts := listOffsetsWithRetry(t, c, topic, "start", func(ctx context.Context) (kadm.ListedOffsets, error) {
		return c.Admin().ListStartOffsets(ctx, topic)
	})
	ends := listOffsetsWithRetry(t, c, topic, "end", func(ctx context.Context) (kadm.ListedOffsets, error) {
		return c.Admin().ListEndOffsets(ctx, topic)
	})

	from := map[int32]kgo.Offset{}
	remaining := map[int32]int64{}
	for p, end := range ends[topic] {
		start := starts[topic][p]
		if start.Offset < end.Offset {
			from[p] = kgo.NewOffset().At(start.Offset)
			remaining[p] = end.Offset
		}
	}
	if len(remaining) == 0 {
		return nil
	}

	// Keep control records, because the last offset of a partition may be a transaction marker, and
	// readTo waits until it has seen that offset.
	cl := c.Client(append([]kgo.Opt{
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.KeepControlRecords(),
	}, options...)...)
	defer cl.Close()
	return readTo(ctx, t, cl, topic, remaining)
}

// listOffsetsWithRetry retries until all partitions respond, since elections may be in progress.
func listOffsetsWithRetry(
	t testing.TB, c *cluster.Cluster, topic, description string,
	list func(context.Context) (kadm.ListedOffsets, error),
) (offsets kadm.ListedOffsets) {
	t.Helper()
	polltest.Within(t, c.Timeout(readTimeout), description+" of "+topic, func(ctx context.Context) (err error) {
		if offsets, err = list(ctx); err == nil {
			err = offsets.Error()
		}
		return err
	})
	return offsets
}

// readTo polls until each partition reaches its offset in ends.
func readTo(
	ctx context.Context, t testing.TB, cl *kgo.Client, topic string, ends map[int32]int64,
) (seen []history.ConsumedRecord) {
	t.Helper()
	for len(ends) > 0 {
		fetches := cl.PollFetches(ctx)
		for _, e := range fetches.Errors() {
			t.Fatalf("read %s/%d: %v; %d records read, still to read up to %v",
				topic, e.Partition, e.Err, len(seen), ends)
		}

		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset < ends[r.Partition] && !r.Attrs.IsControl() {
				seen = append(seen, toConsumedRecord(r))
			}
			if r.Offset >= ends[r.Partition]-1 {
				delete(ends, r.Partition)
			}
		})
	}
	return seen
}

func toConsumedRecord(r *kgo.Record) history.ConsumedRecord {
	return history.ConsumedRecord{
		Partition: history.Partition{Topic: r.Topic, Index: r.Partition},
		Offset:    r.Offset,
		Value:     string(bytes.TrimRight(r.Value, " ")), // without padding
		Epoch:     r.LeaderEpoch,
	}
}

// Check reads and returns the topics' final logs, and fails the test on any history violation.
func Check(t testing.TB, c *cluster.Cluster, rec *history.Recorder, topics ...string) (final []history.ConsumedRecord) {
	t.Helper()

	for _, topic := range topics {
		final = append(final, ReadAll(t, c, topic)...)
	}

	h := rec.History()
	violations := history.Check(h, final)
	for i, v := range violations {
		if i == 20 {
			t.Errorf("and %d more", len(violations)-i)
			break
		}
		t.Error(v)
	}

	t.Logf("history: %d records sent, %d acknowledged, %d in the final log, %d consumed during the run",
		len(h.Sends), h.Acked(), len(final), len(h.Consumed))
	if len(h.Sends) > 0 && h.Acked() == 0 {
		t.Error(fmt.Errorf("test is inconclusive: 0 of %d records were acknowledged", len(h.Sends)))
	}
	return final
}
