package kafkatools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func newGetOffsetsCommand(s *script) *cobra.Command {
	var topic, topicPartitions, at string
	var partitions []int32
	var excludeInternal bool
	c := &cobra.Command{
		Use: "kafka-get-offsets", Short: "Print partition offsets (compatible with kafka-get-offsets.sh)",
		Example: "  troupe kafka-get-offsets --topic orders\n  troupe kafka-get-offsets --topic orders --time earliest\n  troupe kafka-get-offsets --topic-partitions orders:0-3,audit.*",
	}

	c.RunE = s.withSession(func(ctx context.Context, r *session) error {
		wanted, err := parseTopicPartitions(topicPartitions)
		if topicPartitions == "" {
			wanted, err = newPartitionFilter(topic, partitions)
		}
		if err != nil {
			return err
		}

		all, err := r.admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		if excludeInternal {
			all.FilterInternal()
		}
		found := slices.DeleteFunc(all.Sorted(), func(d kadm.TopicDetail) bool {
			return !slices.ContainsFunc(d.Partitions.Numbers(), func(p int32) bool { return wanted(d.Topic, p) })
		})
		if len(found) == 0 {
			return cli.Failure{Err: errors.New("no topic partitions match the filters")}
		}

		listed, err := offsetsAt(ctx, r.admin.Client, at, topicNames(found))
		for _, o := range sortedOffsets(listed) {
			if !wanted(o.Topic, o.Partition) {
				continue
			}
			if o.Err != nil {
				err = errors.Join(err, fmt.Errorf("%s-%d: %s", o.Topic, o.Partition, cli.DescribeError(o.Err, "")))
			} else if o.Offset >= 0 {
				r.print("%s:%d:%d\n", o.Topic, o.Partition, o.Offset)
			}
		}
		return err
	})

	c.Flags().StringVar(&topic, "topic", "", "regular expression for topic names (default: all topics)")
	c.Flags().Int32SliceVar(&partitions, "partitions", nil, "comma-separated partitions to include")
	c.Flags().StringVar(&topicPartitions,
		"topic-partitions", "", "comma-separated TOPIC:PARTITION or TOPIC:START-END filters; TOPIC is a regular "+
			"expression, END is exclusive, and each part is optional")
	c.MarkFlagsMutuallyExclusive("topic-partitions", "topic")
	c.MarkFlagsMutuallyExclusive("topic-partitions", "partitions")
	c.Flags().StringVar(&at,
		"time", "latest", "latest (-1), earliest (-2), max-timestamp (-3), earliest-local (-4), latest-tiered (-5), "+
			"earliest-pending-upload (-6), or Unix milliseconds to find the first record at or after that time")
	c.Flags().BoolVar(&excludeInternal, "exclude-internal-topics", false, "exclude internal topics")
	return c
}

// newPartitionFilter returns a predicate for a topic pattern and partition list. A nil list matches
// all partitions.
func newPartitionFilter(topic string, partitions []int32) (func(string, int32) bool, error) {
	wanted, err := compileNameFilter(topic)
	return func(t string, p int32) bool {
		return wanted(t) && (partitions == nil || slices.Contains(partitions, p))
	}, err
}

// topicPartitionPattern matches one item of --topic-partitions.
var topicPartitionPattern = regexp.MustCompile(`^([^:,]*)(?::(?:(\d*)|(\d*)-(\d*)))?$`)

// parseTopicPartitions converts --topic-partitions to a predicate. Ranges exclude their end:
// orders:0-3 matches 0, 1 and 2.
func parseTopicPartitions(list string) (func(string, int32) bool, error) {
	var all []func(string, int32) bool
	for item := range strings.SplitSeq(list, ",") {
		parts := topicPartitionPattern.FindStringSubmatch(item)
		if parts == nil {
			return nil, cli.Usagef(
				"--topic-partitions: invalid filter %q: use TOPIC, TOPIC:PARTITION or TOPIC:START-END", item)
		}
		topic, err := compileNameFilter(parts[1])
		if err != nil {
			return nil, err
		}

		first, errFrom := parsePartitionOr(cmp.Or(parts[2], parts[3]), 0)
		end, errBefore := parsePartitionOr(parts[4], math.MaxInt32)
		if err := errors.Join(errFrom, errBefore); err != nil {
			return nil, err
		}
		if parts[2] != "" {
			end = first + 1
		}

		all = append(all, func(t string, p int32) bool {
			return int64(p) >= first && int64(p) < end && topic(t)
		})
	}

	return func(t string, p int32) bool {
		return slices.ContainsFunc(all, func(wanted func(string, int32) bool) bool { return wanted(t, p) })
	}, nil
}

// parsePartitionOr parses a partition number, or returns otherwise if s is empty.
func parsePartitionOr(s string, otherwise int64) (int64, error) {
	if s == "" {
		return otherwise, nil
	}
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil {
		return 0, cli.Usagef("invalid partition number %s", s)
	}
	return n, nil
}

func sortedOffsets(all kadm.ListedOffsets) (list []kadm.ListedOffset) {
	all.Each(func(o kadm.ListedOffset) { list = append(list, o) })
	slices.SortFunc(list, func(a, b kadm.ListedOffset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return list
}

// offsetsAt lists the offsets of topics for a --time value.
func offsetsAt(ctx context.Context, admin *kadm.Client, at string, topics []string) (kadm.ListedOffsets, error) {
	switch at {
	case "latest", "-1":
		return admin.ListEndOffsets(ctx, topics...)
	case "earliest", "-2":
		return admin.ListStartOffsets(ctx, topics...)
	case "max-timestamp", "-3":
		return admin.ListMaxTimestampOffsets(ctx, topics...)
	case "earliest-local", "-4":
		return admin.ListLocalLogStartOffsets(ctx, topics...)
	case "latest-tiered", "-5":
		return admin.ListLatestRemoteOffsets(ctx, topics...)
	case "earliest-pending-upload", "-6":
		return admin.ListOffsetsAfterMilli(ctx, -6, topics...) // kadm has no method for this timestamp.
	}

	ms, err := strconv.ParseInt(at, 10, 64)
	if err != nil || ms < 0 {
		return nil, cli.UsageError(
			fmt.Errorf("--time must be latest, earliest, max-timestamp, earliest-local, latest-tiered, "+
				"earliest-pending-upload or Unix milliseconds, got %q", at))
	}
	return admin.ListOffsetsAfterMilli(ctx, ms, topics...)
}
