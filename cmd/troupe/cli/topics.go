package cli

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// a topic that was just made is not known to every broker at once
	spreadWithin = 500 * time.Millisecond
	spreadLook   = 20 * time.Millisecond
	// how long the maker of a topic waits until all know it
	knownWithin = 5 * time.Second
)

// Topics are the topics of those names. One that nobody knows, or that has no leader, may have been
// made a moment ago: it is asked for again for a while.
func (s *Session) Topics(ctx context.Context, names ...string) (kadm.TopicDetails, error) {
	for end := time.Now().Add(spreadWithin); ; {
		all, err := s.Admin.ListTopicsWithInternal(ctx, names...)
		if err != nil || time.Now().After(end) || !anyToCome(all) {
			return all, err
		}
		select {
		case <-ctx.Done():
			return all, ctx.Err()
		case <-time.After(spreadLook):
		}
	}
}

// Partitions are those of topics, or of all topics: these, or all if there are none.
func (s *Session) Partitions(ctx context.Context, only []int32, names ...string) (kadm.TopicsSet, error) {
	details, err := s.Topics(ctx, names...)
	if err != nil {
		return nil, err
	}
	set := kadm.TopicsSet{}
	for _, d := range details {
		if d.Err != nil {
			return nil, JoinFailures([]Result{NewResult(d.Topic, "", d.Err, "")})
		}
		numbers := only
		if only == nil {
			numbers = d.Partitions.Numbers()
		}
		set.Add(d.Topic, numbers...)
	}
	return set, nil
}

// Matching are the names of topics that match one of these regular expressions from end to end.
// Those of the cluster itself are not among them.
func (s *Session) Matching(ctx context.Context, patterns []string) ([]string, error) {
	var wanted []*regexp.Regexp
	for _, p := range patterns {
		r, err := regexp.Compile(WholeName(p))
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
		return nil, Failf("no topic has a name that matches %s", Sanitize(strings.Join(patterns, " or ")))
	}
	return names, nil
}

// WholeName is a regular expression that has to match from end to end: what deletes topics by a
// pattern is to meet none whose name merely contains it.
func WholeName(pattern string) string { return "^(?:" + pattern + ")$" }

func anyToCome(all kadm.TopicDetails) bool {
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

// AwaitKnown waits until every broker that answers knows leaders of topics that were made, so that
// the next command finds them whichever broker it asks.
func (s *Session) AwaitKnown(ctx context.Context, names []string) {
	ctx, cancel := context.WithTimeout(ctx, knownWithin)
	defer cancel()
	brokers, err := s.Admin.ListBrokers(ctx)
	if err != nil || len(names) == 0 {
		return // they are made: this is a courtesy
	}
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		request.Topics = append(request.Topics, t)
	}
	for _, b := range brokers {
		for {
			answer, err := request.RequestWith(ctx, s.Client.Broker(int(b.NodeID)))
			if err != nil || led(answer) {
				break
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(spreadLook):
			}
		}
	}
}

func led(answer *kmsg.MetadataResponse) bool {
	for _, t := range answer.Topics {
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
