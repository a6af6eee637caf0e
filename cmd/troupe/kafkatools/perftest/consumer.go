package perftest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// consumer holds the state of kafka-consumer-perf-test.
type consumer struct {
	*javacompat.Client
	topic, include, group, dateFormat   string
	records, fetch, idleMS, reportingMS int64
	latest, detailed, hideHeader        bool

	out        io.Writer
	date       func(time.Time) string
	read       int64 // records consumed
	rebalances rebalanceTimer
}

// NewConsumerCommand returns the kafka-consumer-perf-test command.
func NewConsumerCommand(j *javacompat.Client) *cobra.Command {
	o := &consumer{Client: j}
	c := &cobra.Command{
		Use:     "kafka-consumer-perf-test",
		Short:   "Measure consumer throughput (compatible with kafka-consumer-perf-test.sh)",
		Example: "  troupe kafka-consumer-perf-test --topic load --num-records 1000000",
		RunE:    func(c *cobra.Command, _ []string) error { return o.run(c) },
	}

	o.addFlags(c)
	c.Flags().StringVar(&o.include, "include", "", "consume all topics matching this regular expression")
	c.Flags().StringVar(&o.group, "group", "", "consumer group ID (default: a random ID)")
	c.Flags().BoolVar(&o.latest, "from-latest", false,
		"start at the latest offset if the group has no committed offset")
	c.MarkFlagsOneRequired("topic", "include")
	c.MarkFlagsMutuallyExclusive("topic", "include")
	return c
}

func (cons *consumer) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&cons.topic, "topic", "", "topic to consume")
	f.Int64Var(&cons.records, "num-records", 0, "number of records to consume")
	f.Int64Var(&cons.records, "messages", 0, "alias for --num-records")
	f.Int64Var(&cons.fetch, "fetch-size", 1<<20, "maximum fetch size in bytes")
	f.Int64Var(&cons.idleMS, "timeout", 10_000, "exit with code 1 if no record arrives for this many milliseconds")
	f.BoolVar(&cons.detailed, "show-detailed-stats", false, "print statistics for each --reporting-interval")
	f.Int64Var(&cons.reportingMS, "reporting-interval", 5000, "interval between progress reports, in milliseconds")
	f.StringVar(&cons.dateFormat, "date-format", "yyyy-MM-dd HH:mm:ss:SSS",
		"timestamp format, as a Java SimpleDateFormat pattern")
	f.BoolVar(&cons.hideHeader, "hide-header", false, "omit the column header")
	f.StringVar(&cons.File, "consumer.config", "", "alias for --command-config")
}

// options checks the flags, and returns the settings.
func (cons *consumer) options(c *cobra.Command) (o *javacompat.Options, err error) {
	cons.out = c.OutOrStdout()
	if cons.date, err = javacompat.NewDateFormatter(cons.dateFormat); err != nil {
		return nil, cli.Usagef("--date-format: %w", err)
	}

	o, err = cons.Options()
	return o, cmp.Or(err, checkFlagRange("num-records", cons.records, 1, maxRecords),
		checkFlagRange("fetch-size", cons.fetch, 1, javacompat.MaxBytes),
		checkFlagRange("timeout", cons.idleMS, 1, maxMillis),
		checkFlagRange("reporting-interval", cons.reportingMS, 1, maxMillis))
}

// groupOptions returns the client options. CRC validation is disabled, as in Kafka's script.
func (cons *consumer) groupOptions(c *cobra.Command) ([]kgo.Opt, error) {
	set, err := cons.options(c)
	if err != nil {
		return nil, err
	}

	set.Override("auto.offset.reset", cli.IfElse(cons.latest, "latest", "earliest"),
		cli.IfElse(cons.latest, "--from-latest", "omitting --from-latest"))
	set.Override("max.partition.fetch.bytes", strconv.FormatInt(cons.fetch, 10), "--fetch-size")

	group := cmp.Or(cons.group, fmt.Sprint("perf-consumer-", rand.Int32()))
	all := append(set.GroupOpts(group),
		kgo.DisableFetchCRCValidation(),
		kgo.ClientID(cmp.Or(set.Get("client.id"), "perf-consumer-client")),
		kgo.OnPartitionsAssigned(cons.rebalances.onAssigned), kgo.OnPartitionsRevoked(cons.rebalances.onRevoked))

	if cons.include == "" {
		return append(all, kgo.ConsumeTopics(cons.topic)), set.Check(c.ErrOrStderr())
	}
	if _, err := regexp.Compile(cons.include); err != nil {
		return nil, cli.Usagef("--include: %w", err)
	}
	return append(all, kgo.ConsumeRegex(), kgo.ConsumeTopics(cli.AnchorPattern(cons.include))),
		set.Check(c.ErrOrStderr())
}

func (cons *consumer) run(c *cobra.Command) error {
	options, err := cons.groupOptions(c)
	if err != nil {
		return err
	}

	ctx := cli.SignalContext(c)
	start := time.Now()
	cons.rebalances.since = start
	k, err := cons.Connect(ctx, options...)
	if err != nil {
		return err
	}
	defer k.Close()

	cons.printHeader(cli.IfElse(cons.detailed, "time, threadId", "start.time, end.time") +
		", data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec")
	all, err := cons.consume(ctx, k, start, func(all, window throughputCounter, now time.Time) {
		cons.printStats(cons.date(now)+", 0", all, window, now)
	})
	if err != nil {
		return cli.CommandError(err)
	}

	countErr := cons.checkRecordCount(ctx)
	if now := time.Now(); !cons.detailed {
		cons.printStats(cons.date(start)+", "+cons.date(now), all, all, now)
	}

	ctx, cancel := shutdownContext(ctx)
	defer cancel()
	return errors.Join(countErr, cli.CommandError(k.CommitUncommittedOffsets(ctx)))
}

func (cons *consumer) printHeader(columns string) {
	if !cons.hideHeader {
		fmt.Fprintln(cons.out, columns)
	}
}

// maxPollRecords is the maximum number of records per poll.
const maxPollRecords = 10_000

// consume polls until the record target is reached, the idle timeout expires or ctx is done.
// With detailed statistics, it calls report with the cumulative and interval counts.
func (cons *consumer) consume(
	ctx context.Context, k *kgo.Client, start time.Time, report func(all, window throughputCounter, now time.Time),
) (all throughputCounter, err error) {
	all = throughputCounter{start: start}
	window := all
	for remaining := cons.records - cons.read; remaining > 0; remaining = cons.records - cons.read {
		pollCtx, cancel := context.WithTimeout(ctx, millis(cons.idleMS))
		fetched := k.PollRecords(pollCtx, int(min(remaining, maxPollRecords)))
		expired := pollCtx.Err() != nil
		cancel()
		if expired && fetched.NumRecords() == 0 {
			return all, nil
		}
		if err := fetched.Err(); err != nil && !expired {
			return all, err
		}

		fetched.EachRecord(func(record *kgo.Record) {
			all.add(len(record.Key) + len(record.Value))
			window.add(len(record.Key) + len(record.Value))
		})
		cons.read += int64(fetched.NumRecords())

		if now := time.Now(); cons.detailed && now.Sub(window.start) >= millis(cons.reportingMS) {
			report(all, window, now)
			window = throughputCounter{start: now}
		}
	}
	return all, nil
}

// checkRecordCount returns an error if fewer records were consumed than requested.
func (cons *consumer) checkRecordCount(ctx context.Context) error {
	if cons.read >= cons.records {
		return nil
	}

	if ctx.Err() == nil {
		fmt.Fprintf(cons.out,
			"WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. You can use the --timeout option to increase the timeout.\n",
			cons.idleMS)
	}
	return cli.Failf("%d of %d records were read", cons.read, cons.records)
}

// shutdownContext returns a time-limited context for final commits that survives Ctrl-C.
func shutdownContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
}

// printStats prints the cumulative totals and the rates for window.
func (cons *consumer) printStats(when string, all, window throughputCounter, now time.Time) {
	elapsed := now.Sub(window.start)
	joining := min(cons.rebalances.readAndReset(), elapsed)
	mb, records := window.rates(elapsed)
	fetchedMB, fetched := window.rates(elapsed - joining)
	fmt.Fprintf(cons.out, "%s, %.4f, %.4f, %d, %.4f, %d, %d, %.4f, %.4f\n", when, all.mb(), mb, all.records, records,
		joining.Milliseconds(), (elapsed - joining).Milliseconds(), fetchedMB, fetched)
}

// rebalanceTimer accumulates the time spent waiting for partition assignments. It is safe for
// concurrent use.
type rebalanceTimer struct {
	mu      sync.Mutex
	since   time.Time // start of the current rebalance, or zero
	elapsed time.Duration
}

// onRevoked starts the timer and commits offsets, like the default callback that it replaces.
func (t *rebalanceTimer) onRevoked(ctx context.Context, k *kgo.Client, _ map[string][]int32) {
	t.mu.Lock()
	t.since = time.Now()
	t.mu.Unlock()
	_ = k.CommitUncommittedOffsets(ctx) // on failure, the next owner rereads some records
}

func (t *rebalanceTimer) onAssigned(context.Context, *kgo.Client, map[string][]int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.since.IsZero() {
		t.elapsed += time.Since(t.since)
		t.since = time.Time{}
	}
}

// readAndReset returns the rebalance time accumulated since the previous call.
func (t *rebalanceTimer) readAndReset() (elapsed time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	elapsed = t.elapsed
	t.elapsed = 0
	return elapsed
}
