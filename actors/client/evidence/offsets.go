// Package evidence collects the input of package diagnosis through the Kafka protocol, subject to the
// caller's ACLs. It sends requests directly to the responsible brokers, so that an unavailable
// partition does not hide the state of other partitions.
package evidence

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/storage/panics"
)

// brokerTimeout limits the wait for one broker.
const brokerTimeout = 5 * time.Second

// partitionSet indexes partitions by topic and partition number.
type partitionSet map[string]map[int32]*diagnosis.PartitionOffsets

func (s partitionSet) add(p *diagnosis.PartitionOffsets) {
	if s[p.Topic] == nil {
		s[p.Topic] = map[int32]*diagnosis.PartitionOffsets{}
	}
	s[p.Topic][p.Partition] = p
}

// metadataRequest returns a request for the given topics, or for all topics if the list is empty.
func metadataRequest(topics []string) *kmsg.MetadataRequest {
	r := kmsg.NewPtrMetadataRequest()
	for _, topic := range topics {
		r.Topics = append(r.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return r
}

// LoadOffsets sets the log offsets, leader state and open transaction of each partition. Offsets that
// cannot be listed are -1.
func LoadOffsets(ctx context.Context, client *kgo.Client, partitions []diagnosis.PartitionOffsets) error {
	return LoadPermittedOffsets(ctx, client, partitions, func(string) bool { return true })
}

// LoadPermittedOffsets is like LoadOffsets, but identifies open transactions only in the topics
// that canRead accepts, because that requires the Read permission.
func LoadPermittedOffsets(
	ctx context.Context, client *kgo.Client, partitions []diagnosis.PartitionOffsets, canRead func(topic string) bool,
) error {
	if len(partitions) == 0 {
		return nil
	}

	all := partitionSet{}
	for i := range partitions {
		p := &partitions[i]
		p.Start, p.Stable, p.End = -1, -1, -1
		all.add(p)
	}

	metadata, err := metadataRequest(slices.Collect(maps.Keys(all))).RequestWith(ctx, client)
	if err != nil {
		return fmt.Errorf("find partition leaders: %w", err)
	}

	byLeader := map[int32]partitionSet{}
	for _, t := range metadata.Topics {
		for _, m := range t.Partitions {
			p := all[*t.Topic][m.Partition]
			if p == nil {
				continue
			}
			p.Leaderless = m.Leader < 0
			if p.Leaderless {
				continue
			}
			if byLeader[m.Leader] == nil {
				byLeader[m.Leader] = partitionSet{}
			}
			byLeader[m.Leader].add(p)
		}
	}

	var wg panics.Group
	for leader, led := range byLeader {
		wg.Go(func() { led.load(ctx, client.Broker(int(leader)), canRead) })
	}
	wg.Wait()

	identifyTransactions(ctx, client, partitions)
	return nil
}

func (s partitionSet) load(ctx context.Context, leader *kgo.Broker, canRead func(topic string) bool) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()

	const earliest, latest = -2, -1
	const readUncommitted, readCommitted = 0, 1
	starts := s.listOffsets(ctx, leader, earliest, readUncommitted)
	ends := s.listOffsets(ctx, leader, latest, readUncommitted)

	open := partitionSet{}
	// Read the last stable offset last. Otherwise a concurrent write would resemble an open transaction.
	for p, stable := range s.listOffsets(ctx, leader, latest, readCommitted) {
		start, hasStart := starts[p]
		if end, hasEnd := ends[p]; hasStart && hasEnd {
			p.Start, p.End = start, end
			p.Stable = min(stable, end)
		}
		if p.HasOpenTransaction() && canRead(p.Topic) {
			open.add(p)
		}
	}

	if len(open) > 0 {
		open.loadProducers(ctx, leader)
	}
}

// listOffsets returns the offsets that the leader reports without error.
func (s partitionSet) listOffsets(
	ctx context.Context, leader *kgo.Broker, timestamp int64, isolation int8,
) map[*diagnosis.PartitionOffsets]int64 {
	request := kmsg.NewPtrListOffsetsRequest()
	request.IsolationLevel = isolation
	for topic, partitions := range s {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for index := range partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition = index
			p.Timestamp = timestamp
			t.Partitions = append(t.Partitions, p)
		}
		request.Topics = append(request.Topics, t)
	}

	response, err := request.RequestWith(ctx, leader)
	if err != nil {
		return nil
	}

	offsets := map[*diagnosis.PartitionOffsets]int64{}
	for _, t := range response.Topics {
		for _, listed := range t.Partitions {
			if p := s[t.Topic][listed.Partition]; p != nil && listed.ErrorCode == 0 {
				offsets[p] = listed.Offset
			}
		}
	}
	return offsets
}

// loadProducers finds the producer whose transaction determines each last stable offset.
func (s partitionSet) loadProducers(ctx context.Context, leader *kgo.Broker) {
	request := kmsg.NewPtrDescribeProducersRequest()
	for topic, partitions := range s {
		request.Topics = append(request.Topics,
			kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: slices.Collect(maps.Keys(partitions))})
	}

	response, err := request.RequestWith(ctx, leader)
	if err != nil {
		return
	}

	for _, t := range response.Topics {
		for _, described := range t.Partitions {
			p := s[t.Topic][described.Partition]
			for _, producer := range described.ActiveProducers {
				if start := producer.CurrentTxnStartOffset; p != nil && start >= 0 && start <= p.Stable {
					p.Transaction = &diagnosis.Transaction{ProducerID: producer.ProducerID}
				}
			}
		}
	}
}

// identifyTransactions adds the coordinators' information to the partitions' open transactions.
func identifyTransactions(ctx context.Context, client *kgo.Client, partitions []diagnosis.PartitionOffsets) {
	byProducer := map[int64][]*diagnosis.Transaction{}
	for _, p := range partitions {
		if t := p.Transaction; t != nil {
			byProducer[t.ProducerID] = append(byProducer[t.ProducerID], t)
		}
	}
	if len(byProducer) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()

	// Retries and a list of all topics would delay the diagnosis.
	admin := adminclient.Client{Client: kadm.NewClient(client), Raw: client}
	admin.MayDescribe = func(string) bool { return false }
	listed, err := admin.ListTransactions(ctx, slices.Collect(maps.Keys(byProducer)), nil)
	var described kadm.DescribedTransactions
	if len(listed) > 0 {
		described, _ = admin.DescribeTransactions(ctx, listed.TransactionalIDs()...) // the age is optional
	}

	for id, l := range listed {
		for _, t := range byProducer[l.ProducerID] {
			t.ID = id
			if d := described[id]; d.Err == nil && d.StartTimestamp > 0 {
				t.Age = max(time.Since(time.UnixMilli(d.StartTimestamp)), 0)
			}
		}
		delete(byProducer, l.ProducerID)
	}

	if len(byProducer) == 0 || err != nil || !allCoordinatorsAvailable(ctx, admin.Client) {
		return
	}
	for _, unlisted := range byProducer {
		for _, t := range unlisted {
			t.Unlisted = true
		}
	}
}

// allCoordinatorsAvailable reports whether every transaction state partition is known to have a
// leader. Kafka silently omits the transactions of leaderless partitions.
func allCoordinatorsAvailable(ctx context.Context, admin *kadm.Client) bool {
	const topic = "__transaction_state"
	metadata, err := admin.Metadata(ctx, topic)
	return err == nil && !slices.ContainsFunc(metadata.Topics[topic].Partitions.Sorted(),
		func(p kadm.PartitionDetail) bool { return p.Leader < 0 })
}
