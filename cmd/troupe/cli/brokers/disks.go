package brokers

import (
	"cmp"
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

type diskRow struct {
	Broker int32           `json:"broker"`
	Used   cli.Size        `json:"used_bytes" table:"USED"`
	Free   cli.Size        `json:"free_bytes" table:"FREE"`
	Growth *cli.SizeChange `json:"growth_bytes_per_second" table:"GROWTH/S"`
	Period cli.Seconds     `json:"growth_period_seconds" table:"PERIOD"`
	FullIn cli.Seconds     `json:"full_in_seconds" table:"FULL-IN"`
}

func disksCommand(t *cli.Tool) *cobra.Command {
	return &cobra.Command{
		Use:   "disks",
		Short: "Show each broker's disk usage and the time until its disk is full",
		Long: "GROWTH/S is the change of the used bytes during PERIOD, which is the last hour or the time since " +
			"the broker's start,\nand at least a minute. FULL-IN is the free space divided by that growth, " +
			"and - without growth.",
		Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			report, err := s.Admin.Traffic(ctx, traffic.Query{Disks: true})
			if err == nil && len(report.Disks) == 0 {
				return cli.Failf("disk usage requires the Describe permission on the cluster")
			}

			var rows []diskRow
			for _, d := range report.Disks {
				rows = append(rows, diskRow{
					Broker: d.Node, Used: cli.Size(d.UsedBytes), Free: cli.Size(d.FreeBytes),
					Growth: (*cli.SizeChange)(d.Growth()), Period: cli.Seconds(cmp.Or(d.PeriodSeconds, traffic.Unknown)),
					FullIn: cli.Seconds(d.FullIn()),
				})
			}
			return errors.Join(s.PrintRows(rows), cli.CommandError(err))
		}),
	}
}
