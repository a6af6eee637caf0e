package cli

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/backoff"
)

const (
	// Metadata for a new topic takes time to reach every broker.
	metadataRetryTimeout = 500 * time.Millisecond
	metadataPollInterval = 20 * time.Millisecond
	// topicPropagationTimeout limits AwaitTopicLeaders.
	topicPropagationTimeout = 5 * time.Second
)

// DescribeTopics returns metadata for the named topics. It retries briefly if a topic is unknown or
// leaderless, because it may have just been created. If the user may not describe some topics, it
// returns all details together with a Failure that names those topics.
func (s *Session) DescribeTopics(ctx context.Context, names ...string) (kadm.TopicDetails, error) {
	for deadline := time.Now().Add(metadataRetryTimeout); ; {
		all, err := s.Admin.ListNamedTopics(ctx, names...)
		if err != nil || time.Now().After(deadline) || !hasPendingTopics(all) {
			return all, cmp.Or(err, deniedTopicsError(all))
		}

		if err := backoff.Sleep(ctx, metadataPollInterval); err != nil {
			return all, err
		}
	}
}

func deniedTopicsError(all kadm.TopicDetails) error {
	var denied []Result
	for _, d := range all.Sorted() {
		if errors.Is(d.Err, kerr.TopicAuthorizationFailed) {
			denied = append(denied, NewResult(d.Topic, "", d.Err, ""))
		}
	}
	return JoinFailures(denied)
}

// ResolvePartitions returns the partitions of the named topics, or of all topics if names is empty.
// If only is non-nil, it supplies the partition numbers for each topic.
func (s *Session) ResolvePartitions(ctx context.Context, only []int32, names ...string) (kadm.TopicsSet, error) {
	details, err := s.DescribeTopics(ctx, names...)
	if err != nil {
		return nil, err
	}

	set := kadm.TopicsSet{}
	for _, d := range details {
		if d.Err != nil {
			return nil, ItemError(d.Topic, d.Err)
		}
		numbers := only
		if only == nil {
			numbers = d.Partitions.Numbers()
		}
		set.Add(d.Topic, numbers...)
	}
	return set, nil
}

// MatchTopics returns the non-internal topics whose full name matches any of the regular
// expressions. It fails if none matches.
func (s *Session) MatchTopics(ctx context.Context, patterns []string) ([]string, error) {
	var wanted []*regexp.Regexp
	for _, p := range patterns {
		r, err := regexp.Compile(AnchorPattern(p))
		if err != nil {
			return nil, UsageError(err)
		}
		wanted = append(wanted, r)
	}

	all, err := s.Admin.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(all.Names(), func(name string) bool {
		return !slices.ContainsFunc(wanted, func(r *regexp.Regexp) bool { return r.MatchString(name) })
	})
	if len(names) == 0 {
		return nil, Failf("no topic matches %s", Sanitize(strings.Join(patterns, " or ")))
	}
	return names, nil
}

// AnchorPattern anchors a regular expression at both ends, so that deletion by pattern cannot match
// a substring by accident.
func AnchorPattern(pattern string) string { return "^(?:" + pattern + ")$" }

func hasPendingTopics(all kadm.TopicDetails) bool {
	for _, d := range all {
		if errors.Is(d.Err, kerr.UnknownTopicOrPartition) {
			return true
		}
		for _, p := range d.Partitions {
			if errors.Is(p.Err, kerr.LeaderNotAvailable) {
				return true
			}
		}
	}
	return false
}

// AwaitTopicLeaders waits until every reachable broker reports leaders for the named topics, so
// that the next command can use any broker. It is best effort and returns after
// topicPropagationTimeout.
func (s *Session) AwaitTopicLeaders(ctx context.Context, names []string) {
	ctx, cancel := context.WithTimeout(ctx, topicPropagationTimeout)
	defer cancel()

	brokers, err := s.Admin.ListBrokers(ctx)
	if err != nil || len(names) == 0 {
		return // The topics were created, so this is not an error.
	}

	request := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		request.Topics = append(request.Topics, t)
	}

	for _, b := range brokers {
		for {
			resp, err := request.RequestWith(ctx, s.Client.Broker(int(b.NodeID)))
			if err != nil || allHaveLeaders(resp) {
				break
			}
			if backoff.Sleep(ctx, metadataPollInterval) != nil {
				return
			}
		}
	}
}

func allHaveLeaders(resp *kmsg.MetadataResponse) bool {
	for _, t := range resp.Topics {
		if t.ErrorCode != 0 {
			return false
		}
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || p.Leader < 0 {
				return false
			}
		}
	}
	return true
}
