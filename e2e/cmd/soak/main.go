// Command soak runs a long workload with mixed retention. It fails if throughput falls, memory or disk
// usage grows, or disk usage exceeds its bound. See docs/bench/README.md.
package main

import (
	"os"

	"github.com/troupe-mq/troupe/e2e/bench/steady"
)

func main() {
	if err := steady.SoakCommand().Execute(); err != nil {
		os.Exit(1)
	}
}
