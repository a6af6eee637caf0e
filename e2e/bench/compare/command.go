package compare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// system is a broker implementation and configuration under test.
type system struct {
	name     string
	flavor   cluster.Flavor
	settings map[string]string
	commit   string // Git revision to build; empty uses the current binary
}

func allSystems(jars, before string) []system {
	all := []system{
		{name: kafkaName, flavor: cluster.Kafka{Jars: jars, Stock: true}},
		{name: troupeName, flavor: cluster.Troupe{}},
		{
			name:     flushedName,
			flavor:   cluster.Kafka{Jars: jars, Stock: true},
			settings: map[string]string{"log.flush.interval.messages": "1"},
		},
	}
	if before != "" {
		all = append(all, system{name: beforeName, flavor: cluster.Troupe{}, commit: before})
	}
	return all
}

var systemNames = []string{kafkaName, troupeName, flushedName, beforeName}

// compareOptions holds the flags of the kafka subcommand.
type compareOptions struct {
	measure.Options
	Rounds    int
	Plot      string
	Lifecycle bool
	Systems   []string
	Before    string
}

const compareHelp = `Run the same workloads against three-node Apache Kafka and Troupe clusters and print the ratios.
Kafka runs with its defaults (no fsync before acknowledgement) and with log.flush.interval.messages=1.
Troupe always syncs. Kafka is downloaded from Maven Central on first use.

Cases are organized in groups. Each group runs against every system consecutively, on a new cluster
with the same warm-up. The order of the systems rotates between runs.

With --json, results are appended after each group and medians include earlier invocations.
SIGTERM stops the comparison and discards the incomplete group. Use --only for a shorter run.`

// Command returns the command that compares Troupe with Apache Kafka.
func Command() *cobra.Command {
	o := compareOptions{}
	c := &cobra.Command{
		Use:          "kafka",
		Short:        "Compare with Apache Kafka, interleaved, and print ratios",
		Long:         compareHelp,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		Example: "  task bench:kafka\n  task bench:kafka -- --only throughput,sequential --rounds 2\n  task bench:kafka -- --json docs/bench/kafka.json --plot kafka.svg\n" +
			"  task bench:kafka -- --before HEAD~20 --systems Troupe,\"Troupe before\" --only throughput,sequential --rounds 4",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			d, err := o.runRounds(ctx)
			if d != nil {
				d.print(c.OutOrStdout())
				err = errors.Join(err, d.writePlot(o.Plot))
			}
			return err
		},
	}
	f := c.Flags()
	o.AddCommonFlags(c)
	f.IntVar(&o.Rounds, "rounds", 1, "number of runs per case group; 0 only prints the results in --json")
	f.StringVar(&o.JSON, "json", "", "append results to this JSON file after each case group")
	f.StringVar(&o.Plot, "plot", "", "write a chart of the ratios to this SVG file")
	f.BoolVar(&o.Lifecycle, "lifecycle", false,
		"compare bootstrap, idle cost, partition scaling, failover and rebalances instead of "+
			"throughput and latency")
	f.StringSliceVar(&o.Only, "only", nil, "cases to run: "+strings.Join(caseNames(allCases()), ", "))
	f.StringVar(&o.Profile,
		"profile", "", "write CPU profiles for each case to this directory; requires --systems Troupe")
	f.StringSliceVar(&o.Systems, "systems", nil, `systems to measure: "`+strings.Join(systemNames, `", "`)+`"`)
	f.StringVar(&o.Before,
		"before", "", "also measure this Git revision, labeled "+beforeName+", to detect regressions")
	return c
}

func caseNames(rows []benchCase) (all []string) {
	for _, r := range rows {
		all = append(all, r.name)
	}
	return all
}

// openComparison validates the flags, loads previous results and records the environment.
func (o *compareOptions) openComparison(ctx context.Context) (*Comparison, error) {
	if err := o.ValidateCommon(); err != nil {
		return nil, err
	}
	for _, name := range o.Only {
		if !slices.Contains(caseNames(allCases()), name) {
			return nil, fmt.Errorf("--only: unknown case %s", name)
		}
	}
	for _, name := range o.Systems {
		if !slices.Contains(systemNames, name) {
			return nil, fmt.Errorf("--systems: unknown system %s", name)
		}
	}
	if o.Profile != "" && !slices.Equal(o.Systems, []string{troupeName}) {
		return nil, fmt.Errorf("--profile requires --systems %s", troupeName)
	}
	d := &Comparison{Machine: measure.DescribeMachine(o.Dir)}
	if err := d.load(o.JSON); err != nil {
		return nil, fmt.Errorf("--json: %w", err)
	}
	if o.Rounds == 0 { // retain the recorded versions and settings
		return d, nil
	}
	v, err := measure.ReadVersions(o.Binary)
	if err != nil {
		return nil, err
	}
	d.Versions = map[string]string{
		"Troupe":       v.Troupe,
		"Go":           v.Go,
		"Apache Kafka": kafkaVersion,
		"Java":         javaVersion(ctx),
		"client":       v.Client,
	}
	d.Settings = map[string]string{
		"cluster": "three nodes and the clients on one machine; a new cluster for each case group",
		"topics":  "replication factor 3, min.insync.replicas 2",
		"producer": fmt.Sprintf(
			"acks=all, idempotent, records of %d random bytes round robin, batches up to %d KiB, %s a run",
			o.RecordBytes, o.BatchBytes>>10, o.Duration),
		"Troupe":    "defaults: synced by a majority before it is acknowledged",
		"Kafka":     "defaults, KRaft with every node broker and controller, -Xmx1G and the start script's JVM options; not synced",
		flushedName: "the same with log.flush.interval.messages=1",
	}
	return d, nil
}
