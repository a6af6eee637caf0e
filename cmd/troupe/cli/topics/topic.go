package topics

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// TopicCommand returns `troupe topic`.
func TopicCommand(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "topic", Aliases: []string{"topics"}, Short: "List, create, alter and delete topics",
		Example: `  troupe topic create orders --partitions 6 --set retention.ms=7d
  troupe topic list
  troupe topic describe orders`,
	}
	c.AddCommand(listCommand(t), createCommand(t), describeCommand(t), alterCommand(t), addPartitionsCommand(t),
		trimCommand(t), moveCommand(t), movesCommand(t), electCommand(t), epochCommand(t), records.AnalyzeCommand(t),
		records.BatchesCommand(t), records.ExportCommand(t), records.ImportCommand(t), deleteCommand(t))
	return c
}

// topicRow is one row of `topic list`.
type topicRow struct {
	Topic           string `json:"topic"`
	Partitions      int    `json:"partitions"`
	Replicas        int    `json:"replicas"` // replication factor of the first partition
	Leaderless      int    `json:"leaderless"`
	UnderReplicated int    `json:"under_replicated"`
	usageColumns
}

func newTopicRow(d kadm.TopicDetail) topicRow {
	row := topicRow{Topic: d.Topic, Partitions: len(d.Partitions), Replicas: d.Partitions.NumReplicas()}
	for _, p := range d.Partitions {
		if p.Leader < 0 {
			row.Leaderless++
		} else if len(p.ISR) < len(p.Replicas) {
			row.UnderReplicated++
		}
	}
	return row
}

func listCommand(t *cli.Tool) *cobra.Command {
	var internal, unhealthy, regex bool
	var order string
	c := &cobra.Command{
		Use: "list [TOPIC…]", Aliases: []string{"ls"}, Short: "List topics", ValidArgsFunction: t.CompleteTopics,
		Long: "List topics with their partition count, replication factor, unhealthy partitions, size and last use.\n" +
			usageHelp,
		Example: "  troupe topic list --sort last-read    # unused topics first",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			if !slices.Contains(traffic.TopicOrders, order) {
				return cli.Usagef("--sort must be one of %v, not %q", traffic.TopicOrders, order)
			}

			args, err := resolveTopicNames(ctx, s, regex, args)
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
				row := newTopicRow(d)
				if d.Err != nil {
					failed = append(failed, cli.NewResult(d.Topic, "", d.Err, ""))
				} else if !unhealthy || row.Leaderless+row.UnderReplicated > 0 {
					rows = append(rows, row)
				}
			}

			addUsageAndSort(ctx, s, rows, order)
			return errors.Join(s.PrintRows(rows), cli.JoinFailures(failed))
		}),
	}

	c.Flags().StringVar(&order, "sort", "name",
		"sort by name, by size (largest first), or by last-write or last-read (oldest first)")
	c.Flags().BoolVarP(&internal, "internal", "i", false, "include internal topics")
	c.Flags().BoolVar(&unhealthy, "unhealthy", false, "list only topics with leaderless or under-replicated partitions")
	addRegexFlag(c, &regex)
	return c
}

func addUsageAndSort(ctx context.Context, s *cli.Session, rows []topicRow, order string) {
	names := make([]string, len(rows))
	for i, row := range rows {
		names[i] = row.Topic
	}

	usage := loadUsage(ctx, s, names, "")
	for i := range rows {
		rows[i].usageColumns = usage.columns(rows[i].Topic)
	}
	slices.SortFunc(rows, func(a, b topicRow) int {
		return traffic.CompareTopics(order, usage.Usage(a.Topic), usage.Usage(b.Topic))
	})
}

func addRegexFlag(c *cobra.Command, regex *bool) {
	c.Flags().BoolVar(regex, "regex", false,
		"treat topic names as regular expressions that must match the whole name, such as 'orders-.*'")
}

// resolveTopicNames expands args as patterns if regex is set, and returns them unchanged otherwise.
func resolveTopicNames(ctx context.Context, s *cli.Session, regex bool, args []string) ([]string, error) {
	if !regex || len(args) == 0 {
		return args, nil
	}
	return s.MatchTopics(ctx, args)
}

// topicDescription is the output of `topic describe` for one topic.
type topicDescription struct {
	Topic    string `json:"topic"`
	ID       string `json:"id"`
	Internal bool   `json:"internal"`
	usageColumns

	Partitions []partitionRow `json:"partitions" table:"-"`
	Configs    []configRow    `json:"configs" table:"-"`
	Writers    []clientRow    `json:"writers" table:"-"`
	Readers    []clientRow    `json:"readers" table:"-"`
	// ClientsIncomplete explains which clients Writers and Readers may lack.
	ClientsIncomplete string `json:"clients_incomplete,omitempty" table:"-"`
}

type partitionRow struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"`
	Epoch     int32   `json:"epoch"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"in_sync"`
	Offline   []int32 `json:"offline"`
	Start     *int64  `json:"start"` // log start and end offsets; nil if unavailable
	End       *int64  `json:"end"`
}

func describeCommand(t *cli.Tool) *cobra.Command {
	var section string
	var defaults, regex bool
	c := &cobra.Command{
		Use:     "describe TOPIC…",
		Aliases: []string{"get"},
		Short:   "Show a topic's partitions, offsets, non-default settings, writers and readers",
		Long: "Describe topics. Writers and readers are the clients that were active in the last 10 minutes.\n" +
			usageHelp,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: t.CompleteTopics,
		Example:           "  troupe topic describe orders\n  troupe topic describe orders --section configs --defaults",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			args, err := resolveTopicNames(ctx, s, regex, args)
			if err != nil {
				return err
			}
			all, failed, err := describeTopics(ctx, s, args, defaults)
			if err != nil {
				return err
			}

			if s.JSON || (section != "partitions" && section != "configs") {
				addTraffic(ctx, s, all)
			}

			if s.JSON {
				return errors.Join(s.PrintRows(all), cli.JoinFailures(failed))
			}
			for i, d := range all {
				if i > 0 {
					fmt.Fprintln(s.Out)
				}
				if err := s.PrintSections(d, section, cli.Section{Name: "summary", Rows: []topicDescription{d}},
					cli.Section{Name: "partitions", Rows: d.Partitions},
					cli.Section{Name: "configs", Rows: d.Configs},
					cli.Section{Name: "writers", Rows: d.Writers},
					cli.Section{Name: "readers", Rows: d.Readers}); err != nil {
					return errors.Join(err, cli.JoinFailures(failed))
				}
			}
			return cli.JoinFailures(failed)
		}),
	}

	c.Flags().StringVar(&section, "section", "",
		"print only this section: summary, partitions, configs, writers or readers")
	c.Flags().BoolVar(&defaults, "defaults", false, "include settings that use their default value")
	addRegexFlag(c, &regex)
	return c
}

func describeTopics(
	ctx context.Context, s *cli.Session, names []string, defaults bool,
) (all []topicDescription, failed []cli.Result, err error) {
	details, err := s.DescribeTopics(ctx, names...)
	if len(details) == 0 { // Otherwise, each topic has its own error.
		return nil, nil, err
	}

	var existing []string
	for _, d := range details.Sorted() {
		if d.Err != nil {
			failed = append(failed, cli.NewResult(d.Topic, "", d.Err, ""))
		} else {
			existing = append(existing, d.Topic)
		}
	}
	if len(existing) == 0 {
		return nil, failed, nil
	}

	// Ignore errors: leaderless partitions are shown without offsets.
	starts, _ := s.Admin.ListStartOffsets(ctx, existing...)
	ends, _ := s.Admin.ListEndOffsets(ctx, existing...)
	configs, err := s.Admin.DescribeConfigs(ctx, kmsg.ConfigResourceTypeTopic, existing...)
	if err != nil {
		return nil, nil, err
	}

	for _, name := range existing {
		d := details[name]
		desc := topicDescription{
			Topic:      name,
			ID:         base64.RawURLEncoding.EncodeToString(d.ID[:]),
			Internal:   d.IsInternal,
			Partitions: []partitionRow{},
			Configs:    []configRow{},
		}
		for _, p := range d.Partitions.Sorted() {
			desc.Partitions = append(desc.Partitions, partitionRow{
				Partition: p.Partition,
				Leader:    p.Leader,
				Epoch:     p.LeaderEpoch,
				Replicas:  cloneNonNil(p.Replicas),
				ISR:       cloneNonNil(p.ISR),
				Offline:   cloneNonNil(p.OfflineReplicas),
				Start:     cli.LookupOffset(starts, name, p.Partition),
				End:       cli.LookupOffset(ends, name, p.Partition),
			})
		}

		// An absent section would suggest that the topic has no changed settings.
		r, err := configs.On(name, nil)
		err = cmp.Or(err, r.Err)
		if err != nil {
			failed = append(failed, cli.NewResult("cannot show the settings of "+name, "", err, r.ErrMessage))
		} else {
			desc.Configs = configRows(r.Configs, defaults)
		}
		all = append(all, desc)
	}
	return all, failed, nil
}

func addTraffic(ctx context.Context, s *cli.Session, all []topicDescription) {
	names := make([]string, len(all))
	for i, d := range all {
		names[i] = d.Topic
	}

	usage := loadUsage(ctx, s, names, traffic.ByClientAndTopic)
	if s.IsText() && len(usage.Entries) > 0 {
		s.Notef("TOTAL-BYTES omits each node's traffic from before its start; a node last started at %s",
			cli.FormatCell(usage.Started))
	}

	clients := usage.EntriesByTopic()
	for i := range all {
		d := &all[i]
		d.usageColumns = usage.columns(d.Topic)
		d.Writers, d.Readers = clientRows(clients[d.Topic])

		d.ClientsIncomplete = diagnosis.DescribeUnknownClients(usage.Report, d.Topic, clients[d.Topic], time.Now())
		if s.IsText() && usage.complete && d.ClientsIncomplete != "" {
			s.Notef("%s: %s", d.Topic, d.ClientsIncomplete)
		}
	}
}

// cloneNonNil returns a copy that JSON encodes as [] instead of null if it is empty.
func cloneNonNil(all []int32) []int32 { return append([]int32{}, all...) }
