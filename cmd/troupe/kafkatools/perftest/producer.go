package perftest

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// producer is one run of kafka-producer-perf-test.
type producer struct {
	*javacompat.Client
	payloads
	topic, transactional       string
	records, warmup            int64
	transactionMS, reportingMS int64
	throttle                   javacompat.Throttle

	delivery time.Duration // how long a record may take
	blocking time.Duration // and the topic
	progress *progress
}

// Producer is kafka-producer-perf-test.
func Producer(j *javacompat.Client) *cobra.Command {
	p := &producer{Client: j}
	c := &cobra.Command{
		Use: "kafka-producer-perf-test", Short: "Kafka's script that measures how fast records are written",
		Long: `Settings of a producer count with Java's defaults: acks, batch.size, linger.ms, compression.type, buffer.memory, enable.idempotence and
others. It names those that have no effect here. The first record that fails ends it, with exit code 1.`,
		Example: "  troupe kafka-producer-perf-test --topic load --num-records 1000000 --record-size 1000 --throughput -1 --command-property batch.size=262144",
		RunE:    func(c *cobra.Command, _ []string) error { return p.run(c) },
		Args: func(c *cobra.Command, words []string) error { // these two flags take many values
			for _, word := range words {
				if !strings.Contains(word, "=") || !c.Flags().Changed("producer-props") && !c.Flags().Changed("command-property") {
					return cli.Usagef("%q belongs to no flag", word)
				}
			}
			j.LegacyProperties = append(j.LegacyProperties, words...)
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&p.topic, "topic", "", "where to write")
	f.Int64Var(&p.records, "num-records", 0, "how many")
	f.Float64Var((*float64)(&p.throttle), "throughput", 0, "how many a second; -1: as many as the cluster takes")
	p.flags(c)
	f.Int64Var(&p.warmup, "warmup-records", 0, "a last line leaves out so many of the first")
	f.Int64Var(&p.reportingMS, "reporting-interval", 5000, "after how many milliseconds a line says how it goes")
	f.StringVar(&p.transactional, "transactional-id", "", "write in transactions")
	f.Int64Var(&p.transactionMS, "transaction-duration-ms", 3000, "write in transactions, each so long")
	f.StringArrayVar(&j.LegacyProperties, "producer-props", nil, "as --command-property; both take several, with blanks between")
	f.StringVar(&j.File, "producer.config", "", "as --command-config")
	return c
}

func (p *producer) options(c *cobra.Command) ([]kgo.Opt, error) {
	if p.topic == "" {
		return nil, cli.Usagef("--topic is needed")
	}
	o, err := p.Options()
	if err := cmp.Or(err, bounded("num-records", p.records, 1, mostRecords), bounded("warmup-records", p.warmup, 0, p.records-1), p.throttle.Check(),
		bounded("reporting-interval", p.reportingMS, 1, mostMillis), bounded("transaction-duration-ms", p.transactionMS, 1, mostMillis)); err != nil {
		return nil, err
	}
	if err := p.prepare(c.OutOrStdout()); err != nil {
		return nil, err
	}
	p.transactional = cmp.Or(p.transactional, o.Text("transactional.id"))
	if p.transactional == "" && c.Flags().Changed("transaction-duration-ms") {
		p.transactional = "performance-producer-" + uuid.NewString()
	}
	o.Overrule("transactional.id", p.transactional, "--transactional-id")
	p.delivery, p.blocking = o.Delivery(), o.Blocking()
	all := append(o.Producer(p.largest), kgo.DefaultProduceTopic(p.topic), kgo.ClientID(cmp.Or(o.Text("client.id"), "perf-producer-client")))
	return all, o.Check(c.ErrOrStderr())
}

func (p *producer) run(c *cobra.Command) error {
	options, err := p.options(c)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(cli.SignalContext(c))
	defer fail(nil)
	k, err := p.Connect(ctx, options...)
	if err != nil {
		return err
	}
	defer k.Close()
	javacompat.AwaitTopic(ctx, k, p.topic, p.blocking)
	p.progress = newProgress(c.OutOrStdout(), millis(p.reportingMS), p.warmup, fail)
	if p.transactional == "" {
		err = p.write(ctx, k)
	} else {
		err = p.transact(ctx, k)
	}
	if written := p.progress.end(); err != nil || written < p.records {
		return cli.Failf("%s: after %d records: %s", cli.Sanitize(p.topic), written, inWords(cmp.Or(context.Cause(ctx), err)))
	}
	return nil
}

// inWords is why a record was not written, with what to do that is of these scripts.
func inWords(err error) string {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kgo.ErrRecordTimeout) {
		return "the cluster did not acknowledge in time (delivery.timeout.ms gives it more)"
	}
	return cli.DescribeError(err, "")
}

func (p *producer) write(ctx context.Context, k *kgo.Client) error {
	for n := int64(0); n < p.records && p.throttle.Wait(ctx, p.progress.began, n); n++ {
		p.send(ctx, k, n)
	}
	return k.Flush(ctx)
}

func (p *producer) send(ctx context.Context, k *kgo.Client, before int64) {
	k.Produce(ctx, &kgo.Record{Key: p.key(before), Value: p.value(before)}, p.progress.sent(before))
}

// transact writes in transactions. One that fails is aborted: it would hold back those who read.
func (p *producer) transact(ctx context.Context, k *kgo.Client) (err error) {
	for n := int64(0); n < p.records && err == nil; {
		n, err = p.transaction(ctx, k, n)
	}
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cli.ConnectTimeout)
		defer cancel()
		if k.AbortBufferedRecords(ctx) == nil {
			_ = k.EndTransaction(ctx, kgo.TryAbort) // else its coordinator does, when its time is up
		}
	}
	return err
}

// transaction writes from the n-th record on until its time is up, and tells which one is next.
func (p *producer) transaction(ctx context.Context, k *kgo.Client, n int64) (next int64, err error) {
	if !p.throttle.Wait(ctx, p.progress.began, n) {
		return n, ctx.Err()
	}
	open, cancel := context.WithTimeout(ctx, millis(p.transactionMS))
	defer cancel()
	ctx, end := context.WithTimeout(ctx, millis(p.transactionMS)+p.delivery)
	defer end()
	if err := k.BeginTransaction(); err != nil {
		return n, err
	}
	for more := true; more; more = n < p.records && p.throttle.Wait(open, p.progress.began, n) {
		p.send(ctx, k, n)
		n++
	}
	if err := cmp.Or(k.Flush(ctx), ctx.Err()); err != nil {
		return n, err
	}
	return n, k.EndTransaction(ctx, kgo.TryCommit)
}
