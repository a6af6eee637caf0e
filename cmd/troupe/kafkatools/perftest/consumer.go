package perftest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	consumerBase
	include    string
	latest     bool
	rebalances rebalanceTimer
}

// NewConsumerCommand returns the kafka-consumer-perf-test command.
func NewConsumerCommand(j *javacompat.Client) *cobra.Command {
	o := &consumer{consumerBase: consumerBase{Client: j}}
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

// groupOptions returns the client options. CRC validation is disabled, as in Kafka's script.
func (cons *consumer) groupOptions(c *cobra.Command) ([]kgo.Opt, error) {
	set, err := cons.options(c)
	if err != nil {
		return nil, err
	}
	set.Override("auto.offset.reset", cli.IfElse(cons.latest, "latest", "earliest"),
		cli.IfElse(cons.latest, "--from-latest", "omitting --from-latest"))
	set.Override("max.partition.fetch.bytes", strconv.FormatInt(cons.fetch, 10), "--fetch-size")
	all := append(set.GroupOpts(cmp.Or(cons.group, fmt.Sprint("perf-consumer-", rand.Int32()))),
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
	ctx, start := cli.SignalContext(c), time.Now()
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
	short := cons.checkRecordCount(ctx)
	if now := time.Now(); !cons.detailed {
		cons.printStats(cons.date(start)+", "+cons.date(now), all, all, now)
	}
	ctx, cancel := shutdownContext(ctx)
	defer cancel()
	return errors.Join(short, cli.CommandError(k.CommitUncommittedOffsets(ctx)))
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
		t.elapsed, t.since = t.elapsed+time.Since(t.since), time.Time{}
	}
}

// readAndReset returns the rebalance time accumulated since the previous call.
func (t *rebalanceTimer) readAndReset() (elapsed time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	elapsed, t.elapsed = t.elapsed, 0
	return elapsed
}
