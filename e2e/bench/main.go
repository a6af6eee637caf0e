// Command bench measures a real cluster: three processes of bin/troupe on this machine, replication
// factor 3, acks=all, synced before it is acknowledged, driven by franz-go from this process. It is
// not a test: it compares nothing with a limit.
//
// It has flags and commands of its own for each kind of question: package measure measures a
// cluster by itself, versus beside Kafka, and cases one thing each.
package main

import (
	"os"

	"github.com/troupe-mq/troupe/e2e/bench/cases"
	"github.com/troupe-mq/troupe/e2e/bench/compare"
	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

func main() {
	c := measure.Command()
	c.AddCommand(compare.Command(), cases.ScaleCommand(), cases.RestartCommand(), cases.DoorsCommand(), cases.DisturbCommand(), cases.StormCommand(), cases.OthersCommand(), cases.DistanceCommand(),
		cases.HourCommand(), cases.FootprintCommand())
	if err := c.Execute(); err != nil {
		os.Exit(1)
	}
}
