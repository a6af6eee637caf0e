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

func (r *consumerBase) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&r.topic, "topic", "", "topic to consume")
	f.Int64Var(&r.records, "num-records", 0, "number of records to consume")
	f.Int64Var(&r.records, "messages", 0, "alias for --num-records")
	f.Int64Var(&r.fetch, "fetch-size", 1<<20, "maximum fetch size in bytes")
	f.Int64Var(&r.idleMS, "timeout", 10_000, "exit with code 1 if no record arrives for this many milliseconds")
	f.BoolVar(&r.detailed, "show-detailed-stats", false, "print statistics for each --reporting-interval")
	f.Int64Var(&r.reportingMS, "reporting-interval", 5000, "interval between progress reports, in milliseconds")
	f.StringVar(&r.dateFormat, "date-format", "yyyy-MM-dd HH:mm:ss:SSS",
		"timestamp format, as a Java SimpleDateFormat pattern")
	f.BoolVar(&r.hideHeader, "hide-header", false, "omit the column header")
	f.StringVar(&r.File, "consumer.config", "", "alias for --command-config")
}

// options checks the flags, and returns the settings.
func (r *consumerBase) options(c *cobra.Command) (o *javacompat.Options, err error) {
	r.out = c.OutOrStdout()
	if r.date, err = javacompat.NewDateFormatter(r.dateFormat); err != nil {
		return nil, cli.Usagef("--date-format: %w", err)
	}
	o, err = r.Options()
	return o, cmp.Or(err, checkFlagRange("num-records", r.records, 1, maxRecords),
		checkFlagRange("fetch-size", r.fetch, 1, javacompat.MaxBytes),
		checkFlagRange("timeout", r.idleMS, 1, maxMillis),
		checkFlagRange("reporting-interval", r.reportingMS, 1, maxMillis))
}

func (r *consumerBase) printHeader(columns string) {
	if !r.hideHeader {
		fmt.Fprintln(r.out, columns)
	}
}

// maxPollRecords is the maximum number of records per poll.
const maxPollRecords = 10_000

// consume polls until the shared record target is reached, the idle timeout expires or ctx is done.
// With detailed statistics, it calls report with the cumulative and interval counts.
func (r *consumerBase) consume(
	ctx context.Context, k *kgo.Client, start time.Time, report func(all, window throughputCounter, now time.Time),
) (all throughputCounter, err error) {
	all = throughputCounter{start: start}
	window := all
	for remaining := r.records - r.read.Load(); remaining > 0; remaining = r.records - r.read.Load() {
		pollCtx, cancel := context.WithTimeout(ctx, millis(r.idleMS))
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
		r.read.Add(int64(fetched.NumRecords()))
		if now := time.Now(); r.detailed && now.Sub(window.start) >= millis(r.reportingMS) {
			report(all, window, now)
			window = throughputCounter{start: now}
		}
	}
	return all, nil
}

// checkRecordCount returns an error if fewer records were consumed than requested.
func (r *consumerBase) checkRecordCount(ctx context.Context) error {
	if r.read.Load() >= r.records {
		return nil
	}
	if ctx.Err() == nil {
		fmt.Fprintf(r.out,
			"WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. You can use the --timeout option to increase the timeout.\n",
			r.idleMS)
	}
	return cli.Failf("%d of %d records were read", r.read.Load(), r.records)
}

// shutdownContext returns a time-limited context for final commits that survives Ctrl-C.
func shutdownContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
}
