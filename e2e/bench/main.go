// Command bench benchmarks a local cluster of three bin/troupe processes, using franz-go with
// replication factor 3, acks=all and fsync before acknowledgement. It reports results without
// enforcing thresholds.
//
// Package measure implements the default workloads, compare runs comparisons with Apache Kafka, and
// cases contains the specialized subcommands.
package main

import (
	"os"

	"github.com/troupe-mq/troupe/e2e/bench/cases"
	"github.com/troupe-mq/troupe/e2e/bench/compare"
	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

func main() {
	c := measure.Command()
	c.AddCommand(compare.Command(), cases.ScaleCommand(), cases.RestartCommand(), cases.SecurityCommand(),
		cases.InterfereCommand(), cases.RebalanceCommand(), cases.ProbeCommand(), cases.NetworkDelayCommand(),
		cases.EnduranceCommand(), cases.FootprintCommand())
	if err := c.Execute(); err != nil {
		os.Exit(1)
	}
}
