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

// consumerBase holds the state common to the consumer and share consumer tools.
type consumerBase struct {
	*javacompat.Client
	topic, group, dateFormat            string
	records, fetch, idleMS, reportingMS int64
	detailed, hideHeader                bool

	out  io.Writer
	date func(time.Time) string
	read atomic.Int64 // total records consumed by all members
}

func (b *consumerBase) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&b.topic, "topic", "", "topic to consume")
	f.Int64Var(&b.records, "num-records", 0, "number of records to consume")
	f.Int64Var(&b.records, "messages", 0, "alias for --num-records")
	f.Int64Var(&b.fetch, "fetch-size", 1<<20, "maximum fetch size in bytes")
	f.Int64Var(&b.idleMS, "timeout", 10_000, "exit with code 1 if no record arrives for this many milliseconds")
	f.BoolVar(&b.detailed, "show-detailed-stats", false, "print statistics for each --reporting-interval")
	f.Int64Var(&b.reportingMS, "reporting-interval", 5000, "interval between progress reports, in milliseconds")
	f.StringVar(&b.dateFormat, "date-format", "yyyy-MM-dd HH:mm:ss:SSS",
		"timestamp format, as a Java SimpleDateFormat pattern")
	f.BoolVar(&b.hideHeader, "hide-header", false, "omit the column header")
	f.StringVar(&b.File, "consumer.config", "", "alias for --command-config")
}

// options checks the flags, and returns the settings.
func (b *consumerBase) options(c *cobra.Command) (o *javacompat.Options, err error) {
	b.out = c.OutOrStdout()
	if b.date, err = javacompat.NewDateFormatter(b.dateFormat); err != nil {
		return nil, cli.Usagef("--date-format: %w", err)
	}
	o, err = b.Options()
	return o, cmp.Or(err, checkFlagRange("num-records", b.records, 1, maxRecords),
		checkFlagRange("fetch-size", b.fetch, 1, javacompat.MaxBytes),
		checkFlagRange("timeout", b.idleMS, 1, maxMillis),
		checkFlagRange("reporting-interval", b.reportingMS, 1, maxMillis))
}

func (b *consumerBase) printHeader(columns string) {
	if !b.hideHeader {
		fmt.Fprintln(b.out, columns)
	}
}

// maxPollRecords is the maximum number of records per poll.
const maxPollRecords = 10_000

// consume polls until the shared record target is reached, the idle timeout expires or ctx is done.
// With detailed statistics, it calls report with the cumulative and interval counts.
func (b *consumerBase) consume(
	ctx context.Context, k *kgo.Client, start time.Time, report func(all, window throughputCounter, now time.Time),
) (all throughputCounter, err error) {
	all = throughputCounter{start: start}
	window := all
	for remaining := b.records - b.read.Load(); remaining > 0; remaining = b.records - b.read.Load() {
		pollCtx, cancel := context.WithTimeout(ctx, millis(b.idleMS))
		fetched := k.PollRecords(pollCtx, int(min(remaining, maxPollRecords)))
		expired := pollCtx.Err() != nil
		if cancel(); expired && fetched.NumRecords() == 0 {
			return all, nil
		}
		if err := fetched.Err(); err != nil && !expired {
			return all, err
		}
		fetched.EachRecord(func(record *kgo.Record) {
			all.add(len(record.Key) + len(record.Value))
			window.add(len(record.Key) + len(record.Value))
		})
		b.read.Add(int64(fetched.NumRecords()))
		if now := time.Now(); b.detailed && now.Sub(window.start) >= millis(b.reportingMS) {
			report(all, window, now)
			window = throughputCounter{start: now}
		}
	}
	return all, nil
}

// checkRecordCount returns an error if fewer records were consumed than requested.
func (b *consumerBase) checkRecordCount(ctx context.Context) error {
	if b.read.Load() >= b.records {
		return nil
	}
	if ctx.Err() == nil {
		fmt.Fprintf(b.out,
			"WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. You can use the --timeout option to increase the timeout.\n",
			b.idleMS)
	}
	return cli.Failf("%d of %d records were read", b.read.Load(), b.records)
}

// shutdownContext returns a time-limited context for final commits that survives Ctrl-C.
func shutdownContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
}
