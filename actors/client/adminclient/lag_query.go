package adminclient

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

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

// LoadCommittedAndSkips is like LoadCommitted, and also sets Skips. Kafka reports none.
func (cl Client) LoadCommittedAndSkips(ctx context.Context, all ...*Group) error {
	err := cl.LoadCommitted(ctx, all...)
	_, skipErr := withCoordinatorRetry(ctx, cl, func(ctx context.Context, all []*Group) (struct{}, error) {
		return struct{}{}, cl.loadSkips(ctx, all)
	}, all)
	return cmp.Or(err, skipErr)
}

// loadSkips sets the Skips of the groups whose offsets were loaded, and returns the first error.
func (cl Client) loadSkips(ctx context.Context, all []*Group) (first error) {
	byName := map[string][]*Group{}
	request := kmsg.NewPtrOffsetFetchRequest()
	for _, g := range all {
		if g.Err != nil || g.CommittedErr != nil || g.Type == ShareGroup {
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
				continue // The group has just been deleted.
			}

			var skips []offsets.PartitionOffset
			err := kerr.ErrorForCode(fetched.ErrorCode)
			if tag, found := clusterinfo.FindLagTag(&fetched.UnknownTags); found {
				err = cmp.Or(err, json.Unmarshal(tag, &skips))
			}
			for _, g := range byName[fetched.Group] {
				g.Skips = skips
			}
			first = cmp.Or(first, err)
		}
	}
	return first
}

// isSkipped reports whether Skips marks a partition.
func (g *Group) isSkipped(topic string, partition int32) bool {
	key := offsets.PartitionOffset{Topic: topic, Partition: partition}
	i, found := slices.BinarySearchFunc(g.Skips, key, offsets.ComparePartitions)
	return found && g.Skips[i].Skipped
}
