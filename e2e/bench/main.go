// Command bench benchmarks a local cluster of three bin/troupe processes, using franz-go with
// replication factor 3, acks=all and fsync before acknowledgement. It reports results without
// enforcing thresholds.
//
// Package measure implements the default workloads, steady the Kafka comparison and growth runs, and
// cases contains the specialized subcommands.
package main

import (
	"os"

	"github.com/troupe-mq/troupe/e2e/bench/cases"
	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/bench/steady"
)

func main() {
	c := measure.Command()
	c.AddCommand(steady.CompareCommand(), steady.GrowthCommand(), steady.CompactionCommand(), steady.MirrorCommand(),
		cases.ScaleCommand(), cases.RestartCommand(), cases.SecurityCommand(),
		cases.InterfereCommand(), cases.RebalanceCommand(), cases.ProbeCommand(), cases.NetworkDelayCommand(),
		cases.EnduranceCommand(), cases.FootprintCommand())
	if err := c.Execute(); err != nil {
		os.Exit(1)
	}
}
