package adminclient

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/lag"
)

type topicPartition struct {
	topic     string
	partition int32
}

// queryLeaders sets the first pending record and the backlog of many partitions with one request to
// each leader. It returns the partitions that the caller must fetch, such as those on Kafka.
func (cl Client) queryLeaders(ctx context.Context, all []*PartitionLag) (unresolved []*PartitionLag, denied error) {
	for chunk := range slices.Chunk(all, clusterinfo.MaxLagPositions) {
		queries := map[topicPartition][]*PartitionLag{}
		for _, p := range chunk {
			key := topicPartition{p.Topic, p.Partition}
			queries[key] = append(queries[key], p)
		}

		responses := cl.requestPending(ctx, queries)
		for key, partitions := range queries {
			pending, responded := responses[key]
			if responded && pending == nil {
				denied = cmp.Or(denied, fmt.Errorf("read %s-%d: %w", key.topic, key.partition, kerr.TopicAuthorizationFailed))
				continue
			}

			for i, p := range partitions {
				if len(pending) == len(partitions) {
					p.setPending(pending[i])
				}
				if p.Lag.Next.Outcome == lag.NotSearched {
					unresolved = append(unresolved, p)
				}
			}
		}
	}
	return unresolved, denied
}

func (p *PartitionLag) setPending(pending lag.Pending) {
	p.Lag.Next, p.Lag.Backlog = pending.Next, pending.Backlog
	if isNewer := pending.Next.Outcome == lag.Found && pending.Next.Offset >= p.Lag.End; isNewer {
		p.Lag.Next = lag.Next{Outcome: lag.NoRecord}
	}
}

// requestPending returns the clusterinfo.LagTag of each partition whose leader provides one.
func (cl Client) requestPending(
	ctx context.Context, queries map[topicPartition][]*PartitionLag,
) map[topicPartition][]lag.Pending {
	byTopic := map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for key, partitions := range queries {
		positions := make([]int64, len(partitions))
		for i, p := range partitions {
			positions[i] = p.Lag.Position()
		}
		tag, _ := json.Marshal(positions) // Integers always encode.

		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = key.partition, earliestTimestamp
		p.UnknownTags.Set(clusterinfo.LagTag, tag)
		byTopic[key.topic] = append(byTopic[key.topic], p)
	}

	request := kmsg.NewPtrListOffsetsRequest()
	for topic, partitions := range byTopic {
		request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: partitions})
	}

	all := map[topicPartition][]lag.Pending{}
	for _, shard := range cl.Raw.RequestSharded(ctx, request) {
		response, ok := shard.Resp.(*kmsg.ListOffsetsResponse)
		if shard.Err != nil || !ok {
			continue // The caller's fetch reports the failure.
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				var pending []lag.Pending
				if tag, found := clusterinfo.FindLagTag(&p.UnknownTags); found && json.Unmarshal(tag, &pending) == nil {
					all[topicPartition{t.Topic, p.Partition}] = pending
				}
			}
		}
	}
	return all
}

// LoadCommittedAndLosses is like LoadCommitted, and also sets Losses. Kafka reports none. A
// partition with a loss but without a commit has the Committed offset -1.
func (cl Client) LoadCommittedAndLosses(ctx context.Context, all ...*Group) error {
	err := cl.LoadCommitted(ctx, all...)
	_, lossErr := withCoordinatorRetry(ctx, cl, func(ctx context.Context, all []*Group) (struct{}, error) {
		return struct{}{}, cl.loadLosses(ctx, all)
	}, all)
	return cmp.Or(err, lossErr)
}

// loadLosses sets the Losses of the groups whose offsets were loaded, and returns the first error.
func (cl Client) loadLosses(ctx context.Context, all []*Group) (first error) {
	byName := map[string][]*Group{}
	request := kmsg.NewPtrOffsetFetchRequest()
	for _, g := range all {
		if g.Err != nil || g.CommittedErr != nil {
			continue
		}
		byName[g.Name] = append(byName[g.Name], g)

		want := kmsg.NewOffsetFetchRequestGroup()
		want.Group = g.Name
		want.Topics = []kmsg.OffsetFetchRequestGroupTopic{} // nil would return all offsets again
		want.UnknownTags.Set(clusterinfo.LagTag, nil)
		request.Groups = append(request.Groups, want)
	}
	if len(request.Groups) == 0 {
		return nil
	}

	for _, shard := range cl.Raw.RequestSharded(ctx, request) {
		response, ok := shard.Resp.(*kmsg.OffsetFetchResponse)
		if shard.Err != nil || !ok {
			first = cmp.Or(first, shard.Err)
			continue
		}

		for _, fetched := range response.Groups {
			if fetched.ErrorCode == kerr.GroupIDNotFound.Code {
				continue // Kafka has no offsets for a share group.
			}

			var losses []offsets.PartitionOffset
			err := kerr.ErrorForCode(fetched.ErrorCode)
			if tag, found := clusterinfo.FindLagTag(&fetched.UnknownTags); found {
				err = cmp.Or(err, json.Unmarshal(tag, &losses))
			}
			for _, g := range byName[fetched.Group] {
				g.setLosses(losses)
			}
			first = cmp.Or(first, err)
		}
	}
	return first
}

func (g *Group) setLosses(losses []offsets.PartitionOffset) {
	g.Losses = losses
	for _, l := range losses {
		if _, listed := g.Committed.Lookup(l.Topic, l.Partition); !listed && g.Type != ShareGroup {
			g.Committed.Add(kadm.OffsetResponse{
				Offset: kadm.Offset{Topic: l.Topic, Partition: l.Partition, At: -1, LeaderEpoch: -1},
			})
		}
	}
}

// lossOf returns the element of Losses for a partition, or zero.
func (g *Group) lossOf(topic string, partition int32) offsets.PartitionOffset {
	key := offsets.PartitionOffset{Topic: topic, Partition: partition}
	if i, found := slices.BinarySearchFunc(g.Losses, key, offsets.ComparePartitions); found {
		return g.Losses[i]
	}
	return offsets.PartitionOffset{}
}

// TotalLost returns the number of offsets that were deleted before the group committed them. It
// returns lag.Unknown instead of 0 if the number is unknown for any partition.
func TotalLost(partitions []PartitionLag) (total int64) {
	for _, p := range partitions {
		total += max(p.Lag.Lost(), 0)
	}
	if total == 0 && slices.ContainsFunc(partitions, func(p PartitionLag) bool { return p.Lag.Lost() == lag.Unknown }) {
		return lag.Unknown
	}
	return total
}
