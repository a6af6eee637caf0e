// Command bench runs the benchmarks of package steady against bin/troupe.
// docs/internals/benchmarking.md describes the subcommands.
package main

import (
	"os"

	"github.com/troupe-mq/troupe/e2e/bench/growth"
	"github.com/troupe-mq/troupe/e2e/bench/steady"
)

func main() {
	growth.RunIfChild()
	if err := steady.Command().Execute(); err != nil {
		os.Exit(1)
	}
}
