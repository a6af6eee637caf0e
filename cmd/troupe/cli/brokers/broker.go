package brokers

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Command is the command of this noun.
func Command(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "broker", Aliases: []string{"brokers"}, Short: "The brokers of any cluster: addresses, disks, and what they speak",
		Long:    "Looks at the brokers of a cluster as every client sees them. `troupe cluster` knows more of Troupe's own nodes, and `troupe config\ndescribe broker` has their settings.",
		Example: "  troupe broker list\n  troupe broker storage orders\n  troupe broker features --set troupe.version=5   # the last step of an upgrade",
	}
	c.AddCommand(brokerList(t), brokerStorage(t), brokerAPIs(t), brokerFeatures(t), brokerQuorum(t), brokerRequest(t))
	return c
}

type brokerRow struct {
	Broker     int32  `json:"broker"`
	Host       string `json:"host"`
	Port       int32  `json:"port"`
	Rack       string `json:"rack"`
	Controller bool   `json:"controller"`
	Leads      int    `json:"leads"` // partitions
	Replicas   int    `json:"replicas"`
}

func brokerList(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "All brokers, and how many partitions they lead and keep", Args: cobra.NoArgs,
		RunE: t.Ask(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := s.Admin.Metadata(ctx)
			if err != nil {
				return err
			}
			rows := make([]brokerRow, len(all.Brokers))
			at := map[int32]*brokerRow{}
			for i, b := range all.Brokers {
				rows[i] = brokerRow{Broker: b.NodeID, Host: b.Host, Port: b.Port, Controller: b.NodeID == all.Controller}
				if b.Rack != nil {
					rows[i].Rack = *b.Rack
				}
				at[b.NodeID] = &rows[i]
			}
			all.Topics.EachPartition(func(p kadm.PartitionDetail) {
				if b := at[p.Leader]; b != nil {
					b.Leads++
				}
				for _, id := range p.Replicas {
					if b := at[id]; b != nil {
						b.Replicas++
					}
				}
			})
			s.Notef("cluster %s", cli.Sanitize(all.Cluster))
			return s.PrintRows(rows)
		}),
	}
}

type storageRow struct {
	Broker    int32  `json:"broker"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Bytes     int64  `json:"bytes"`
	Behind    int64  `json:"behind"` // offsets
	Directory string `json:"directory"`
}

func brokerStorage(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "storage [TOPIC…]", Short: "How much each replica takes on the disk of its broker, the largest first", ValidArgsFunction: t.CompleteTopics,
		Example: "  troupe broker storage\n  troupe broker storage orders --format json",
		RunE: t.Ask(func(ctx context.Context, s *cli.Session, args []string) error {
			var set kadm.TopicsSet
			if len(args) > 0 {
				topics, err := s.Topics(ctx, args...)
				if err == nil {
					err = topics.Error()
				}
				if err != nil {
					return err
				}
				set = topics.TopicsSet()
			}
			all, err := s.Admin.DescribeAllLogDirs(ctx, set)
			var rows []storageRow
			for _, d := range all.Sorted() {
				err = errors.Join(err, d.Err)
				for _, p := range d.Topics.Sorted() {
					rows = append(rows, storageRow{p.Broker, p.Topic, p.Partition, p.Size, p.OffsetLag, p.Dir})
				}
			}
			slices.SortStableFunc(rows, func(a, b storageRow) int {
				return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
			})
			return errors.Join(s.PrintRows(rows), cli.CommandError(err))
		}),
	}
	return c
}
