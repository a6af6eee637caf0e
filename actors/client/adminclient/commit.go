package adminclient

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var errMissingFromResponse = errors.New("the broker's response omits this partition")

// commitOffsets sends header with the offsets, and returns the outcome for each partition or the
// error of the entire request. It takes the topic IDs from topics unless that is nil, and retries
// connection failures for up to cl.CoordinatorTimeout.
//
// It replaces kadm's method, which looks up the topic IDs in every call and reports a failed lookup
// as UNKNOWN_TOPIC_OR_PARTITION.
func (cl Client) commitOffsets(
	ctx context.Context, header kmsg.OffsetCommitRequest, offsets kadm.Offsets, topics kadm.TopicDetails,
) (kadm.OffsetResponses, error) {
	if len(offsets) == 0 {
		return nil, nil // kadm would list all topics.
	}

	// franz-go sends Metadata and FindCoordinator to any broker, and gives up if it selects a stopped
	// one twice in a row, as concurrent requests often do. Repeating a commit is harmless.
	return retryIf(ctx, cl, isNetworkError, func() (_ kadm.OffsetResponses, err error) {
		if topics == nil {
			if topics, err = cl.ListTopicsWithInternal(ctx, offsets.TopicsSet().Topics()...); err != nil {
				return nil, err
			}
		}
		return cl.sendCommit(ctx, header, offsets, topics)
	})
}

func isNetworkError(err error) bool {
	return errors.As(err, new(*net.OpError)) || errors.Is(err, io.EOF)
}

// sendCommit sends one OffsetCommit request, which identifies topics by ID since version 10.
func (cl Client) sendCommit(
	ctx context.Context, request kmsg.OffsetCommitRequest, offsets kadm.Offsets, topics kadm.TopicDetails,
) (kadm.OffsetResponses, error) {
	results := kadm.OffsetResponses{}
	names := map[kadm.TopicID]string{}
	for name, partitions := range offsets {
		topic, found := topics[name]
		if !found {
			topic.Err = kerr.UnknownTopicOrPartition
		}

		t := kmsg.OffsetCommitRequestTopic{Topic: name, TopicID: topic.ID}
		for _, o := range partitions {
			results.Add(kadm.OffsetResponse{Offset: o, Err: cmp.Or(topic.Err, errMissingFromResponse)})
			p := kmsg.NewOffsetCommitRequestTopicPartition()
			p.Partition, p.Offset, p.LeaderEpoch = o.Partition, o.At, o.LeaderEpoch
			if o.Metadata != "" {
				p.Metadata = &o.Metadata
			}
			t.Partitions = append(t.Partitions, p)
		}
		if topic.Err == nil {
			names[topic.ID] = name
			request.Topics = append(request.Topics, t)
		}
	}
	if len(request.Topics) == 0 {
		return results, nil
	}

	response, err := request.RequestWith(ctx, cl.Raw)
	if err != nil {
		return nil, err
	}
	for _, t := range response.Topics {
		name := cmp.Or(t.Topic, names[t.TopicID])
		for _, p := range t.Partitions {
			if result, ok := results.Lookup(name, p.Partition); ok {
				result.Err = kerr.ErrorForCode(p.ErrorCode)
				results[name][p.Partition] = result
			}
		}
	}
	return results, nil
}
