package perftest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// reading is what the scripts for groups and for share groups have in common.
type reading struct {
	*javacompat.Client
	topic, group, dates                 string
	records, fetch, idleMS, reportingMS int64
	detailed, headless                  bool

	out  io.Writer
	date func(time.Time) string
	read atomic.Int64 // by all consumers
}

func (r *reading) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&r.topic, "topic", "", "what to read")
	f.Int64Var(&r.records, "num-records", 0, "how many")
	f.Int64Var(&r.records, "messages", 0, "as --num-records")
	f.Int64Var(&r.fetch, "fetch-size", 1<<20, "how many bytes are asked for at once")
	f.Int64Var(&r.idleMS, "timeout", 10_000, "give up when nothing came for so many milliseconds, with exit code 1")
	f.BoolVar(&r.detailed, "show-detailed-stats", false, "a line for each --reporting-interval")
	f.Int64Var(&r.reportingMS, "reporting-interval", 5000, "milliseconds")
	f.StringVar(&r.dates, "date-format", "yyyy-MM-dd HH:mm:ss:SSS", "how times are printed")
	f.BoolVar(&r.headless, "hide-header", false, "without the names of the columns")
	f.StringVar(&r.File, "consumer.config", "", "as --command-config")
}

// options checks the flags, and returns the settings.
func (r *reading) options(c *cobra.Command) (o *javacompat.Options, err error) {
	r.out = c.OutOrStdout()
	if r.date, err = javacompat.NewDateFormatter(r.dates); err != nil {
		return nil, cli.Usagef("--date-format: %w", err)
	}
	o, err = r.Options()
	return o, cmp.Or(err, bounded("num-records", r.records, 1, mostRecords), bounded("fetch-size", r.fetch, 1, javacompat.MostBytes),
		bounded("timeout", r.idleMS, 1, mostMillis), bounded("reporting-interval", r.reportingMS, 1, mostMillis))
}

func (r *reading) head(columns string) {
	if !r.headless {
		fmt.Fprintln(r.out, columns)
	}
}

// polled is how many records are taken at once, at most.
const polled = 10_000

// consume reads until all consumers together have enough, nothing comes, or ctx ends. It hands
// report what it has read in all, and in each interval.
func (r *reading) consume(ctx context.Context, k *kgo.Client, start time.Time, report func(all, window tally, now time.Time)) (all tally, err error) {
	all = tally{start: start}
	window := all
	for left := r.records - r.read.Load(); left > 0; left = r.records - r.read.Load() {
		within, cancel := context.WithTimeout(ctx, millis(r.idleMS))
		fetched := k.PollRecords(within, int(min(left, polled)))
		over := within.Err() != nil
		if cancel(); over && fetched.NumRecords() == 0 {
			return all, nil
		}
		if err := fetched.Err(); err != nil && !over {
			return all, err
		}
		fetched.EachRecord(func(record *kgo.Record) {
			all.add(len(record.Key) + len(record.Value))
			window.add(len(record.Key) + len(record.Value))
		})
		r.read.Add(int64(fetched.NumRecords()))
		if now := time.Now(); r.detailed && now.Sub(window.start) >= millis(r.reportingMS) {
			report(all, window, now)
			window = tally{start: now}
		}
	}
	return all, nil
}

// short says so if fewer records came than were wanted.
func (r *reading) short(ctx context.Context) error {
	if r.read.Load() >= r.records {
		return nil
	}
	if ctx.Err() == nil {
		fmt.Fprintf(r.out, "WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. You can use the --timeout option to increase the timeout.\n", r.idleMS)
	}
	return cli.Failf("%d of %d records were read", r.read.Load(), r.records)
}

// ending is the context of what is told the cluster at the end, also after Ctrl-C.
func ending(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
}
