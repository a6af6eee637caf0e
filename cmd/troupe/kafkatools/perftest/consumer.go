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

// consumer is one run of kafka-consumer-perf-test.
type consumer struct {
	reading
	include string
	latest  bool
	joins   joins
}

// Consumer is kafka-consumer-perf-test.
func Consumer(j *javacompat.Client) *cobra.Command {
	o := &consumer{reading: reading{Client: j}}
	c := &cobra.Command{
		Use: "kafka-consumer-perf-test", Short: "Kafka's script that measures how fast a group reads",
		Example: "  troupe kafka-consumer-perf-test --topic load --num-records 1000000",
		RunE:    func(c *cobra.Command, _ []string) error { return o.run(c) },
	}
	o.flags(c)
	c.Flags().StringVar(&o.include, "include", "", "read all topics that this regular expression describes")
	c.Flags().StringVar(&o.group, "group", "", "as a member of this group (default: of a new one)")
	c.Flags().BoolVar(&o.latest, "from-latest", false, "only what is written from now on, unless the group has committed something")
	c.MarkFlagsOneRequired("topic", "include")
	c.MarkFlagsMutuallyExclusive("topic", "include")
	return c
}

// member are the options of the client. Kafka's script does not look at checksums either.
func (o *consumer) member(c *cobra.Command) ([]kgo.Opt, error) {
	set, err := o.options(c)
	if err != nil {
		return nil, err
	}
	set.Overrule("auto.offset.reset", cli.IfElse(o.latest, "latest", "earliest"), cli.IfElse(o.latest, "--from-latest", "the lack of --from-latest"))
	set.Overrule("max.partition.fetch.bytes", strconv.FormatInt(o.fetch, 10), "--fetch-size")
	all := append(set.Member(cmp.Or(o.group, fmt.Sprint("perf-consumer-", rand.Int32()))), kgo.DisableFetchCRCValidation(),
		kgo.ClientID(cmp.Or(set.Text("client.id"), "perf-consumer-client")), kgo.OnPartitionsAssigned(o.joins.assigned), kgo.OnPartitionsRevoked(o.joins.revoked))
	if o.include == "" {
		return append(all, kgo.ConsumeTopics(o.topic)), set.Check(c.ErrOrStderr())
	}
	if _, err := regexp.Compile(o.include); err != nil {
		return nil, cli.Usagef("--include: %w", err)
	}
	return append(all, kgo.ConsumeRegex(), kgo.ConsumeTopics(cli.AnchorPattern(o.include))), set.Check(c.ErrOrStderr())
}

func (o *consumer) run(c *cobra.Command) error {
	options, err := o.member(c)
	if err != nil {
		return err
	}
	ctx, start := cli.SignalContext(c), time.Now()
	o.joins.since = start
	k, err := o.Connect(ctx, options...)
	if err != nil {
		return err
	}
	defer k.Close()
	o.head(cli.IfElse(o.detailed, "time, threadId", "start.time, end.time") + ", data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec")
	all, err := o.consume(ctx, k, start, func(all, window tally, now time.Time) { o.line(o.date(now)+", 0", all, window, now) })
	if err != nil {
		return cli.CommandError(err)
	}
	short := o.short(ctx)
	if now := time.Now(); !o.detailed {
		o.line(o.date(start)+", "+o.date(now), all, all, now)
	}
	ctx, cancel := ending(ctx)
	defer cancel()
	return errors.Join(short, cli.CommandError(k.CommitUncommittedOffsets(ctx)))
}

// line prints all that was read, and how fast since the line before.
func (o *consumer) line(when string, all, window tally, now time.Time) {
	took := now.Sub(window.start)
	joining := min(o.joins.take(), took)
	mb, records := window.rates(took)
	fetchedMB, fetched := window.rates(took - joining)
	fmt.Fprintf(o.out, "%s, %.4f, %.4f, %d, %.4f, %d, %d, %.4f, %.4f\n", when, all.mb(), mb, all.records, records, joining.Milliseconds(), (took - joining).Milliseconds(), fetchedMB, fetched)
}

// joins is how long a member has waited for partitions. Safe for any goroutine.
type joins struct {
	mu    sync.Mutex
	since time.Time // zero: it does not wait
	took  time.Duration
}

// revoked also commits, as the client would if nobody had asked to be told.
func (j *joins) revoked(ctx context.Context, k *kgo.Client, _ map[string][]int32) {
	j.mu.Lock()
	j.since = time.Now()
	j.mu.Unlock()
	_ = k.CommitUncommittedOffsets(ctx) // else the next member reads some records again
}

func (j *joins) assigned(context.Context, *kgo.Client, map[string][]int32) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.since.IsZero() {
		j.took, j.since = j.took+time.Since(j.since), time.Time{}
	}
}

// take tells how long it was since it was last asked.
func (j *joins) take() (took time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	took, j.took = j.took, 0
	return took
}
