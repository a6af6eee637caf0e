package steady

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/internal/hosts"
)

// kafkaTuned is the system name of Kafka with kafkaTuning.
const kafkaTuned = "kafka-tuned"

var networkSystems = []string{troupe, kafka, kafkaTuned}

// kafkaTuning lets the kernel size the socket buffers, and increases the data in flight between
// brokers.
var kafkaTuning = []string{
	"socket.send.buffer.bytes=-1", "socket.receive.buffer.bytes=-1", "replica.socket.receive.buffer.bytes=-1",
	"num.replica.fetchers=4", "replica.fetch.max.bytes=8388608",
}

// The links between the nodes. Delay is half of the round trip.
var (
	distantLink = hosts.Link{Rate: 100 * hosts.Mbit, Delay: 35 * time.Millisecond}
	moveLink    = hosts.Link{Rate: 20 * hosts.Mbit, Delay: 10 * time.Millisecond}
	catchUpLink = hosts.Link{Rate: 100 * hosts.Mbit, Delay: time.Millisecond}
)

const (
	manyPartitions = 48
	movePartitions = 8

	// catchUpLoad is the share of the links that producers use during a catch-up.
	catchUpLoad = 0.4

	// transferPatience limits a transfer to a multiple of the time that its links need.
	transferPatience = 4
)

type networkOptions struct {
	options
	systems []string
	warmUp  time.Duration
}

// transferTime returns the time that the links need for a move or a catch-up.
func (o *options) transferTime() time.Duration { return o.Window * 3 / 2 }

// networkCommand returns the command that measures replication over emulated links.
func networkCommand() *cobra.Command {
	o := &networkOptions{options: options{Window: 8 * time.Second}}
	c := o.newCommand("network", "Compare Troupe with Apache Kafka on slow and distant links (requires root)", o.compare)
	o.addWindowFlag(c)

	c.Flags().StringSliceVar(&o.systems, "systems", networkSystems, "systems to measure")
	c.Flags().DurationVar(&o.warmUp, "warm-up", 30*time.Second, "duration of the load that warms up Kafka's JVMs")
	return c
}

func (o *networkOptions) compare(ctx context.Context) error {
	if err := checkNames("--systems", o.systems, networkSystems...); err != nil {
		return err
	}
	if o.Window < time.Second || o.warmUp < 0 {
		return errors.New("--window must be at least 1s, and --warm-up must not be negative")
	}

	r := &networkReport{environment: o.describe(), WarmUp: o.warmUp, Values: map[string]map[string]float64{}}
	r.Versions.Java = readJavaVersion(ctx)
	defer func() { fmt.Print(r.markdown()) }()

	// A system that fails retains its earlier results, and does not stop the other systems.
	var errs []error
	for _, system := range o.systems {
		r.Values[system] = map[string]float64{}
		if err := o.measure(ctx, system, r.Values[system]); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", system, err))
		}

		if err := errors.Join(r.save(o.out), ctx.Err()); err != nil {
			return errors.Join(append(errs, err)...)
		}
	}
	return errors.Join(errs...)
}
