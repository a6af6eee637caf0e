package troupetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
)

// recordPosition identifies a record by topic, partition and offset.
type recordPosition struct {
	topic     string
	partition int32
	offset    int64
}

func positionOf(r *kgo.Record) recordPosition {
	return recordPosition{topic: r.Topic, partition: r.Partition, offset: r.Offset}
}

func (p recordPosition) String() string {
	return fmt.Sprintf("offset %d of %s", p.offset, partitionName(p.topic, p.partition))
}

// CheckAcknowledged fails the test unless each record is stored at its acknowledged partition and
// offset with the same key and value. Pass only records that were produced successfully, for which
// the client has set Partition and Offset.
func (c *Cluster) CheckAcknowledged(records ...*kgo.Record) {
	c.t.Helper()

	unverified := map[recordPosition]*kgo.Record{}
	for _, r := range records {
		if other := unverified[positionOf(r)]; other != nil && other != r {
			c.t.Errorf("troupetest: %s was acknowledged twice, for %q and %q", positionOf(r), other.Value, r.Value)
		}
		unverified[positionOf(r)] = r
	}

	client := c.Client(kgo.ConsumePartitions(c.partitionsToVerify(unverified)))
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), operationTimeout)
	defer cancel()

	for len(unverified) > 0 {
		fetched := client.PollFetches(ctx)
		if ctx.Err() != nil {
			c.t.Fatalf("troupetest: %d acknowledged records could not be read in %s", len(unverified), operationTimeout)
		}
		fetched.EachPartition(func(p kgo.FetchTopicPartition) { c.verifyFetchedRecords(unverified, p.Records) })
	}
}

// partitionsToVerify returns the partitions that contain the records. It reports records beyond the
// log end as lost and removes them from unverified.
func (c *Cluster) partitionsToVerify(unverified map[recordPosition]*kgo.Record) map[string]map[int32]kgo.Offset {
	c.t.Helper()

	from := map[string]map[int32]kgo.Offset{}
	for pos := range unverified {
		if from[pos.topic] == nil {
			from[pos.topic] = map[int32]kgo.Offset{}
		}
		from[pos.topic][pos.partition] = kgo.NewOffset().AtStart()
	}

	c.pollUntil("log end offsets", func(ctx context.Context, admin *kadm.Client) error {
		ends, err := admin.ListEndOffsets(ctx, slices.Collect(maps.Keys(from))...)
		if err == nil {
			err = ends.Error()
		}
		if err != nil {
			return err
		}

		for pos, r := range unverified {
			// The broker that listed the partitions may not have applied their creation yet.
			end, ok := ends.Lookup(pos.topic, pos.partition)
			if !ok {
				return fmt.Errorf("partition %s not found", partitionName(pos.topic, pos.partition))
			}

			if pos.offset >= end.Offset {
				c.t.Errorf("troupetest: record %q was acknowledged at %s, but the log end offset is %d",
					r.Value, pos, end.Offset)
				delete(unverified, pos)
			}
		}
		return nil
	})
	return from
}

// verifyFetchedRecords checks records fetched from one partition and removes them from unverified.
// It reports and removes any expected record that the fetch skipped.
func (c *Cluster) verifyFetchedRecords(unverified map[recordPosition]*kgo.Record, read []*kgo.Record) {
	c.t.Helper()
	if len(read) == 0 {
		return
	}

	for _, r := range read {
		if want := unverified[positionOf(r)]; want != nil &&
			(!bytes.Equal(want.Value, r.Value) || !bytes.Equal(want.Key, r.Key)) {
			c.t.Errorf("troupetest: key or value mismatch at %s: got value %q, want %q",
				positionOf(r), r.Value, want.Value)
		}
		delete(unverified, positionOf(r))
	}

	// A partition is read in order from its start, so an unverified record before the last offset
	// can no longer arrive.
	last := positionOf(read[len(read)-1])
	for pos, r := range unverified {
		if pos.topic == last.topic && pos.partition == last.partition && pos.offset < last.offset {
			c.t.Errorf("troupetest: record %q was acknowledged at %s but is missing", r.Value, pos)
			delete(unverified, pos)
		}
	}
}

// CheckReplicasEqual waits until all replicas of every partition are byte-identical, and fails the
// test on timeout. All brokers that host replicas must be running, and producers should be idle.
func (c *Cluster) CheckReplicasEqual() {
	c.t.Helper()

	// A broker with stale metadata would omit a new topic from the comparison.
	c.AwaitCaughtUp()

	c.pollUntil("all replicas to be equal", func(ctx context.Context, admin *kadm.Client) error {
		topics, err := admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}

		var errs []error
		topics.EachPartition(func(p kadm.PartitionDetail) { errs = append(errs, c.compareReplicaDigests(p)) })
		return errors.Join(errs...)
	})
}

// compareReplicaDigests returns an error if the partition's replicas differ or cannot be read.
func (c *Cluster) compareReplicaDigests(p kadm.PartitionDetail) error {
	first := ""
	for i, id := range p.Replicas {
		n := c.nodes[id-1]
		if n.broker == nil {
			return fmt.Errorf("%s: node %d hosts a replica but is down; call Restart first",
				partitionName(p.Topic, p.Partition), id)
		}

		digest, err := hooks.Node(n.broker).Digest(p.Topic, p.Partition)
		if err != nil {
			return fmt.Errorf("%s at node %d: %w", partitionName(p.Topic, p.Partition), id, err)
		}

		digest.Replica = 0 // replica IDs always differ
		if formatted := fmt.Sprintf("%+v", digest); i == 0 {
			first = formatted
		} else if formatted != first {
			return fmt.Errorf("%s: replica digests differ: node %d has %s, node %d has %s",
				partitionName(p.Topic, p.Partition), p.Replicas[0], first, id, formatted)
		}
	}
	return nil
}
