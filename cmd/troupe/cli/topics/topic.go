package topics

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// Topic is the command for topics.
func Topic(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "topic", Aliases: []string{"topics"}, Short: "List, make, change and delete topics",
		Example: `  troupe topic create orders --partitions 6 --set retention.ms=86400000
  troupe topic list
  troupe topic describe orders`,
	}
	c.AddCommand(topicList(t), createCommand(t), topicDescribe(t), alterCommand(t), addPartitionsCommand(t), topicTrim(t), topicMove(t), topicMoves(t), topicElect(t), topicEpoch(t), records.AnalyzeCommand(t), records.BatchesCommand(t), deleteCommand(t))
	return c
}

// topicRow is a topic in a list.
type topicRow struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"` // of its first partition
	Leaderless int    `json:"leaderless"`
	Behind     int    `json:"under_replicated"`
}

func topicRowOf(d kadm.TopicDetail) topicRow {
	row := topicRow{Topic: d.Topic, Partitions: len(d.Partitions), Replicas: d.Partitions.NumReplicas()}
	for _, p := range d.Partitions {
		if p.Leader < 0 {
			row.Leaderless++
		}
		if len(p.ISR) < len(p.Replicas) {
			row.Behind++
		}
	}
	return row
}

func topicList(t *cli.Tool) *cobra.Command {
	var internal, unhealthy, regex bool
	c := &cobra.Command{
		Use: "list [TOPIC…]", Aliases: []string{"ls"}, Short: "All topics, or some", ValidArgsFunction: t.CompleteTopics,
		Long: "Lists topics: how many partitions and replicas they have, and how many partitions are without a leader or have replicas that are\nbehind.",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			args, err := named(ctx, s, regex, args)
			if err != nil {
				return err
			}
			list := s.Admin.ListTopics
			if internal || len(args) > 0 {
				list = s.DescribeTopics
			}
			all, err := list(ctx, args...)
			if err != nil {
				return err
			}
			var rows []topicRow
			var failed []cli.Result
			for _, d := range all.Sorted() {
				row := topicRowOf(d)
				if d.Err != nil {
					failed = append(failed, cli.NewResult(d.Topic, "", d.Err, ""))
				} else if !unhealthy || row.Leaderless+row.Behind > 0 {
					rows = append(rows, row)
				}
			}
			return errors.Join(s.PrintRows(rows), cli.JoinFailures(failed))
		}),
	}
	c.Flags().BoolVarP(&internal, "internal", "i", false, "those of the cluster itself, too")
	c.Flags().BoolVar(&unhealthy, "unhealthy", false, "only those with partitions that have no leader or replicas that are behind")
	regexFlag(c, &regex)
	return c
}

func regexFlag(c *cobra.Command, regex *bool) {
	c.Flags().BoolVar(regex, "regex", false, "the names are regular expressions, which match from end to end: 'orders-.*'")
}

// named are the topics that a command line means.
func named(ctx context.Context, s *cli.Session, regex bool, args []string) ([]string, error) {
	if !regex || len(args) == 0 {
		return args, nil
	}
	return s.MatchTopics(ctx, args)
}

// topicDescription is all that is known of a topic.
type topicDescription struct {
	Topic      string         `json:"topic"`
	ID         string         `json:"id"`
	Internal   bool           `json:"internal"`
	Partitions []partitionRow `json:"partitions" table:"-"`
	Configs    []configRow    `json:"configs" table:"-"`
}

type partitionRow struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Epoch     int32   `json:"epoch"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"in_sync"`
	Offline   []int32 `json:"offline"`
	Start     *int64  `json:"start"` // offsets; nil if nobody tells
	End       *int64  `json:"end"`
}

func topicDescribe(t *cli.Tool) *cobra.Command {
	var part string
	var defaults, regex bool
	c := &cobra.Command{
		Use: "describe TOPIC…", Aliases: []string{"get"}, Short: "Partitions, replicas, offsets, and settings that differ from the default",
		Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Example: "  troupe topic describe orders\n  troupe topic describe orders --section configs --defaults",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			args, err := named(ctx, s, regex, args)
			if err != nil {
				return err
			}
			all, failed, err := describeTopics(ctx, s, args, defaults)
			if err != nil {
				return err
			}
			if s.JSON {
				return errors.Join(s.PrintRows(all), cli.JoinFailures(failed))
			}
			for i, d := range all {
				if i > 0 {
					fmt.Fprintln(s.Out)
				}
				if err := s.PrintSections(d, part, cli.Section{Name: "summary", Rows: []topicDescription{d}}, cli.Section{Name: "partitions", Rows: d.Partitions}, cli.Section{Name: "configs", Rows: d.Configs}); err != nil {
					return errors.Join(err, cli.JoinFailures(failed))
				}
			}
			return cli.JoinFailures(failed)
		}),
	}
	c.Flags().StringVar(&part, "section", "", "only summary, partitions or configs")
	c.Flags().BoolVar(&defaults, "defaults", false, "settings that are at their default, too")
	regexFlag(c, &regex)
	return c
}

func describeTopics(ctx context.Context, s *cli.Session, names []string, defaults bool) (all []topicDescription, failed []cli.Result, err error) {
	details, err := s.DescribeTopics(ctx, names...)
	if err != nil {
		return nil, nil, err
	}
	var there []string
	for _, d := range details.Sorted() {
		if d.Err != nil {
			failed = append(failed, cli.NewResult(d.Topic, "", d.Err, ""))
		} else {
			there = append(there, d.Topic)
		}
	}
	if len(there) == 0 {
		return nil, failed, nil
	}
	// what has no leader has no offsets: it is shown as such
	starts, _ := s.Admin.ListStartOffsets(ctx, there...)
	ends, _ := s.Admin.ListEndOffsets(ctx, there...)
	configs, err := s.Admin.DescribeTopicConfigs(ctx, there...)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range there {
		d := details[name]
		one := topicDescription{Topic: name, ID: base64.RawURLEncoding.EncodeToString(d.ID[:]), Internal: d.IsInternal, Partitions: []partitionRow{}, Configs: []configRow{}}
		for _, p := range d.Partitions.Sorted() {
			one.Partitions = append(one.Partitions, partitionRow{p.Partition, p.Leader, p.LeaderEpoch, notNil(p.Replicas), notNil(p.ISR), notNil(p.OfflineReplicas),
				cli.LookupOffset(starts, name, p.Partition), cli.LookupOffset(ends, name, p.Partition)})
		}
		if r, err := configs.On(name, nil); err == nil && r.Err == nil {
			one.Configs = configRows(r.Configs, defaults)
		}
		all = append(all, one)
	}
	return all, failed, nil
}

func notNil(all []int32) []int32 { return append([]int32{}, all...) }
