package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// parseReplicaAssignment parses the broker IDs of each partition, such as 1:2,2:3.
func parseReplicaAssignment(text string) (all [][]int32, err error) {
	for part := range strings.SplitSeq(text, ",") {
		var replicas []int32
		for word := range strings.SplitSeq(part, ":") {
			id, err := strconv.ParseInt(strings.TrimSpace(word), 10, 32)
			if err != nil || slices.Contains(replicas, int32(id)) {
				return nil, fmt.Errorf("--replica-assignment: %q must be distinct broker IDs separated by colons", part)
			}
			replicas = append(replicas, int32(id))
		}

		all = append(all, replicas)
		if len(replicas) != len(all[0]) {
			return nil, errors.New("--replica-assignment: all partitions must have the same number of replicas")
		}
	}
	return all, nil
}

// addAssignedPartitions adds partitions using --replica-assignment. The flag also lists existing
// partitions, which are not moved.
func (t *topicsOptions) addAssignedPartitions(ctx context.Context, r *session, found []kadm.TopicDetail) error {
	all, err := parseReplicaAssignment(t.replicaAssignment)
	if err != nil {
		return cli.UsageError(err)
	}

	request := kmsg.NewPtrCreatePartitionsRequest()
	request.TimeoutMillis = int32(requestTimeout.Milliseconds())
	for _, d := range found {
		topic := kmsg.NewCreatePartitionsRequestTopic()
		topic.Topic = d.Topic
		topic.Count = t.partitions
		existing := min(len(d.Partitions), len(all))
		for _, replicas := range all[existing:] {
			topic.Assignment = append(topic.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: replicas})
		}
		request.Topics = append(request.Topics, topic)
	}

	resp, err := request.RequestWith(ctx, r.client)
	if err != nil {
		return err
	}
	return joinItemErrors(resp.Topics, func(d kmsg.CreatePartitionsResponseTopic) (string, string, error) {
		return d.Topic, "", cli.ResponseError(d.ErrorCode, d.ErrorMessage)
	})
}
