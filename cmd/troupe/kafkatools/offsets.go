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

func getOffsets(s *script) *cobra.Command {
	var topic, both, at string
	var partitions []int32
	var own bool
	c := &cobra.Command{
		Use: "kafka-get-offsets", Short: "Kafka's script for where logs begin and end",
		Example: "  troupe kafka-get-offsets --topic orders\n  troupe kafka-get-offsets --topic orders --time earliest\n  troupe kafka-get-offsets --topic-partitions orders:0-3,audit.*",
	}
	c.RunE = s.ask(func(ctx context.Context, r *run) error {
		wanted, err := places(both)
		if both == "" {
			wanted, err = placesOf(topic, partitions)
		}
		if err != nil {
			return err
		}
		all, err := r.admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		if own {
			all.FilterInternal()
		}
		found := slices.DeleteFunc(all.Sorted(), func(d kadm.TopicDetail) bool {
			return !slices.ContainsFunc(d.Partitions.Numbers(), func(p int32) bool { return wanted(d.Topic, p) })
		})
		if len(found) == 0 {
			return cli.Failure{Err: errors.New("no topic is meant by this")}
		}
		listed, err := offsetsAt(ctx, r.admin, at, namesOf(found))
		for _, o := range sorted(listed) {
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
	c.Flags().StringVar(&topic, "topic", "", "a regular expression (default: all)")
	c.Flags().Int32SliceVar(&partitions, "partitions", nil, "only these")
	c.Flags().StringVar(&both, "topic-partitions", "", "topics and partitions in one: TOPIC:PARTITION or TOPIC:FROM-BEFORE, with commas; TOPIC is a regular expression, and each part may be left out")
	c.MarkFlagsMutuallyExclusive("topic-partitions", "topic")
	c.MarkFlagsMutuallyExclusive("topic-partitions", "partitions")
	c.Flags().StringVar(&at, "time", "latest", "latest (-1), earliest (-2), max-timestamp (-3), or milliseconds since 1970: the first record from then on")
	c.Flags().BoolVar(&own, "exclude-internal-topics", false, "without the topics of the cluster itself")
	return c
}

// placesOf are the partitions of the topics that a pattern means; none given are all.
func placesOf(topic string, partitions []int32) (func(string, int32) bool, error) {
	wanted, err := matching(topic)
	return func(t string, p int32) bool {
		return wanted(t) && (partitions == nil || slices.Contains(partitions, p))
	}, err
}

// place is one item of --topic-partitions.
var place = regexp.MustCompile(`^([^:,]*)(?::(?:(\d*)|(\d*)-(\d*)))?$`)

// places are what a list of --topic-partitions means: orders:3, or orders:0-3 for 0, 1 and 2.
func places(list string) (func(string, int32) bool, error) {
	var all []func(string, int32) bool
	for item := range strings.SplitSeq(list, ",") {
		parts := place.FindStringSubmatch(item)
		if parts == nil {
			return nil, cli.Usagef("--topic-partitions: %q is none of TOPIC, TOPIC:PARTITION and TOPIC:FROM-BEFORE", item)
		}
		topic, err := matching(parts[1])
		if err != nil {
			return nil, err
		}
		from, errFrom := partitionIn(cmp.Or(parts[2], parts[3]), 0)
		before, errBefore := partitionIn(parts[4], math.MaxInt32)
		if err := errors.Join(errFrom, errBefore); err != nil {
			return nil, err
		}
		if parts[2] != "" {
			before = from + 1
		}
		all = append(all, func(t string, p int32) bool { return int64(p) >= from && int64(p) < before && topic(t) })
	}
	return func(t string, p int32) bool {
		return slices.ContainsFunc(all, func(wanted func(string, int32) bool) bool { return wanted(t, p) })
	}, nil
}

// partitionIn is the partition that a text names, or another if it names none.
func partitionIn(s string, otherwise int64) (int64, error) {
	if s == "" {
		return otherwise, nil
	}
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil {
		return 0, cli.Usagef("%s is no partition", s)
	}
	return n, nil
}

func sorted(all kadm.ListedOffsets) (list []kadm.ListedOffset) {
	all.Each(func(o kadm.ListedOffset) { list = append(list, o) })
	slices.SortFunc(list, func(a, b kadm.ListedOffset) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return list
}

// offsetsAt are where logs are at a time, as all scripts name it.
func offsetsAt(ctx context.Context, admin *kadm.Client, at string, topics []string) (kadm.ListedOffsets, error) {
	switch at {
	case "latest", "-1":
		return admin.ListEndOffsets(ctx, topics...)
	case "earliest", "-2":
		return admin.ListStartOffsets(ctx, topics...)
	case "max-timestamp", "-3":
		return admin.ListMaxTimestampOffsets(ctx, topics...)
	}
	ms, err := strconv.ParseInt(at, 10, 64)
	if err != nil || ms < 0 {
		return nil, cli.UsageError(fmt.Errorf("--time is latest, earliest, max-timestamp or milliseconds since 1970, not %q", at))
	}
	return admin.ListOffsetsAfterMilli(ctx, ms, topics...)
}
