// Command soak measures space and write amplification by writing continuously to a topic with
// size-based retention. It fails if the ratio of disk usage to live data exceeds
// --max-space-amplification.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/standalone"
)

// config holds the command-line flags.
type config struct {
	duration       time.Duration
	nodes          int
	partitions     int
	retainMiB      int64
	valueBytes     int
	rateMiB        float64
	maxSpaceAmp    float64
	sampleInterval time.Duration
}

func main() {
	var c config
	flag.DurationVar(&c.duration, "duration", time.Hour, "duration of the run")
	flag.IntVar(&c.nodes, "nodes", 3, "number of nodes; the replication factor is min(nodes, 3)")
	flag.IntVar(&c.partitions, "partitions", 4, "number of partitions")
	flag.Int64Var(&c.retainMiB, "retention-mib", 256, "retention size per partition in MiB")
	flag.IntVar(&c.valueBytes, "value-bytes", 4096, "record value size in bytes")
	flag.Float64Var(&c.rateMiB, "rate", 0, "produce rate in MiB/s; 0 is unlimited")
	flag.Float64Var(&c.maxSpaceAmp, "max-space-amplification", 1.8, "maximum ratio of a node's disk usage to live data")
	flag.DurationVar(&c.sampleInterval, "sample-interval", 5*time.Second, "interval between disk usage samples")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := standalone.Run("soak", func(h *standalone.Host) error { return soak(ctx, h, c) }); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
