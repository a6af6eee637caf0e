package records

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// The response limits of probes. The first probe is small, because it competes with the client's
// own fetch if that is only slow.
const (
	firstProbeBytes = 64 << 10
	laterProbeBytes = 16 << 20
)

// skipGaps advances past trailing offsets that yield no records because of compaction. The client
// would otherwise wait indefinitely. It returns as soon as the client has records to deliver.
func (r *rangeReader) skipGaps(ctx context.Context) {
	stale := map[string]bool{} // topics whose leaders may have changed
	for leader, positions := range r.positionsByLeader() {
		maxBytes := int32(firstProbeBytes)
		for len(positions) > 0 && r.Client.BufferedFetchRecords() == 0 {
			positions = r.probe(ctx, leader, positions, maxBytes, stale)
			maxBytes = laterProbeBytes
		}
	}

	if len(stale) > 0 {
		r.refreshLeaders(ctx, slices.Collect(maps.Keys(stale)))
	}
}

// positionsByLeader groups the unfinished partitions by their last known leader.
func (r *rangeReader) positionsByLeader() map[int32][]adminclient.FetchPosition {
	all := map[int32][]adminclient.FetchPosition{}
	for _, o := range r.next.Sorted() {
		d := r.topics[o.Topic]
		leader := d.Partitions[o.Partition].Leader
		all[leader] = append(all[leader], adminclient.FetchPosition{
			Topic: o.Topic, TopicID: d.ID, Partition: o.Partition, LeaderEpoch: -1, Offset: o.At,
		})
	}
	return all
}

// probe advances each position to its next record with one request, and adds the topics of failed
// partitions to stale. It returns the positions to probe again, or nil if it found a record for the
// client to fetch or made no progress.
func (r *rangeReader) probe(
	ctx context.Context, leader int32, positions []adminclient.FetchPosition, maxBytes int32, stale map[string]bool,
) (remaining []adminclient.FetchPosition) {
	fetched, err := adminclient.Fetch(ctx, r.Client.Broker(int(leader)), adminclient.FetchRequest{
		Positions: positions, MaxBytes: maxBytes, MaxWait: 5 * time.Second,
	})
	if err != nil {
		for _, p := range positions {
			stale[p.Topic] = true
		}
		return nil
	}

	var advanced, foundRecord bool
	for _, response := range fetched {
		p := positions[response.Index]
		opts := kgo.ProcessFetchPartitionOpts{Topic: p.Topic, Partition: p.Partition, Offset: p.Offset}
		read, next := kgo.ProcessFetchPartition(
			opts, &response.FetchResponseTopicPartition, kgo.DefaultDecompressor(), nil)
		if errors.Is(read.Err, kerr.KafkaStorageError) {
			r.reportUnreadable(kadm.Offset{Topic: p.Topic, Partition: p.Partition, At: p.Offset})
			continue
		} else if read.Err != nil {
			stale[p.Topic] = true
			continue
		}

		if len(read.Records) > 0 {
			next = read.Records[0].Offset
		}
		if next > p.Offset {
			advanced, p.Offset = true, next
			r.next.AddOffset(p.Topic, p.Partition, next, -1)
			r.idleSince = time.Now()
		}
		if stop, _ := r.stop.Lookup(p.Topic, p.Partition); p.Offset < stop.At {
			foundRecord = foundRecord || len(read.Records) > 0
			remaining = append(remaining, p)
		}
	}

	if foundRecord || !advanced {
		return nil
	}
	return remaining
}

// refreshLeaders updates the partition leaders for probes. After a failure, it retains the previous
// leaders until the next attempt.
func (r *rangeReader) refreshLeaders(ctx context.Context, topics []string) {
	ctx, cancel := context.WithTimeout(ctx, r.Tool.Timeout)
	defer cancel()
	details, err := r.DescribeTopics(ctx, topics...)
	for topic, d := range details {
		if err == nil && d.Err == nil && d.ID == r.topics[topic].ID {
			r.topics[topic] = d
		}
	}
}

// reportUnreadable prints one warning per offset. The client retries storage errors silently, so
// the command would otherwise appear to hang.
func (r *rangeReader) reportUnreadable(o kadm.Offset) {
	if last, ok := r.unreadable.Lookup(o.Topic, o.Partition); ok && last.At == o.At {
		return
	}
	r.unreadable.Add(o)
	r.idleSince = time.Now()
	r.Notef("warning: cannot read %s-%d at offset %d (KAFKA_STORAGE_ERROR); retrying for %v. "+
		"Run `troupe cluster status` for the cause", cli.Sanitize(o.Topic), o.Partition, o.At, r.Tool.Timeout)
}

// checkIdle fails if the reader has waited at an unreadable offset for --timeout. By then, it has
// read all other partitions.
func (r *rangeReader) checkIdle() error {
	if len(r.next) == 0 || time.Since(r.idleSince) < r.Tool.Timeout {
		return nil
	}

	pending := r.next.Sorted()
	for _, o := range pending {
		if failed, ok := r.unreadable.Lookup(o.Topic, o.Partition); ok && failed.At == o.At {
			return cli.Failf("cannot read %s-%d at offset %d within %v (KAFKA_STORAGE_ERROR): run `troupe cluster "+
				"status` for the cause, or increase --timeout",
				cli.Sanitize(o.Topic), o.Partition, o.At, r.Tool.Timeout)
		}
	}

	if o := pending[0]; r.failsIfIdle {
		return cli.Failf("received no record of %s-%d within %v", cli.Sanitize(o.Topic), o.Partition, r.Tool.Timeout)
	}
	return nil
}
