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

// assignment reads the brokers of each partition: 1:2,2:3.
func assignment(text string) (all [][]int32, err error) {
	for part := range strings.SplitSeq(text, ",") {
		var on []int32
		for word := range strings.SplitSeq(part, ":") {
			id, err := strconv.ParseInt(strings.TrimSpace(word), 10, 32)
			if err != nil || slices.Contains(on, int32(id)) {
				return nil, fmt.Errorf("--replica-assignment: %q are no brokers, each once, with colons between", part)
			}
			on = append(on, int32(id))
		}
		if all = append(all, on); len(on) != len(all[0]) {
			return nil, errors.New("--replica-assignment: each partition takes as many brokers")
		}
	}
	return all, nil
}

// growAt gives topics more partitions, on the brokers that the flag names. It has those of the
// partitions that are there, too, which stay where they are.
func (t *topicsRun) growAt(ctx context.Context, r *run, found []kadm.TopicDetail) error {
	all, err := assignment(t.placed)
	if err != nil {
		return cli.UsageError(err)
	}
	q := kmsg.NewPtrCreatePartitionsRequest()
	q.TimeoutMillis = int32(within.Milliseconds())
	for _, d := range found {
		one := kmsg.NewCreatePartitionsRequestTopic()
		one.Topic, one.Count = d.Topic, t.partitions
		for _, on := range all[min(len(d.Partitions), len(all)):] {
			one.Assignment = append(one.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: on})
		}
		q.Topics = append(q.Topics, one)
	}
	answer, err := q.RequestWith(ctx, r.client)
	if err != nil {
		return err
	}
	return each(answer.Topics, func(d kmsg.CreatePartitionsResponseTopic) (string, string, error) {
		return d.Topic, "", cli.ResponseError(d.ErrorCode, d.ErrorMessage)
	})
}
