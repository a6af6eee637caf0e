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

// producer holds the state of kafka-producer-perf-test.
type producer struct {
	*javacompat.Client
	payloadGenerator
	topic, transactional       string
	records, warmup            int64
	transactionMS, reportingMS int64
	throttle                   javacompat.Throttle

	deliveryTimeout time.Duration // delivery.timeout.ms
	maxBlockTime    time.Duration // max.block.ms
	progress        *progressReporter
}

// NewProducerCommand returns the kafka-producer-perf-test command.
func NewProducerCommand(j *javacompat.Client) *cobra.Command {
	p := &producer{Client: j}
	c := &cobra.Command{
		Use:   "kafka-producer-perf-test",
		Short: "Measure producer throughput (compatible with kafka-producer-perf-test.sh)",
		Long: `Measure producer throughput and latency. Properties such as acks, batch.size, linger.ms, compression.type,
buffer.memory and enable.idempotence use Java's defaults. Ignored properties are reported.
The command exits with code 1 at the first failed record.`,
		Example: "  troupe kafka-producer-perf-test --topic load --num-records 1000000 --record-size 1000 --throughput -1 --command-property batch.size=262144",
		RunE:    func(c *cobra.Command, _ []string) error { return p.run(c) },
		Args: func(c *cobra.Command, words []string) error { // these two flags take many values
			takesPairs := c.Flags().Changed("producer-props") || c.Flags().Changed("command-property")
			for _, word := range words {
				if !takesPairs || !strings.Contains(word, "=") {
					return cli.Usagef("unexpected argument %q", word)
				}
			}
			j.LegacyProperties = append(j.LegacyProperties, words...)
			return nil
		},
	}

	f := c.Flags()
	f.StringVar(&p.topic, "topic", "", "topic to produce to")
	f.Int64Var(&p.records, "num-records", 0, "number of records to produce")
	f.Float64Var((*float64)(&p.throttle), "throughput", 0, "maximum records per second, or -1 for unlimited")
	p.addFlags(c)
	f.Int64Var(&p.warmup, "warmup-records", 0, "number of initial records to exclude from the steady-state summary")
	f.Int64Var(&p.reportingMS, "reporting-interval", 5000, "interval between progress reports, in milliseconds")
	f.StringVar(&p.transactional, "transactional-id", "", "produce in transactions with this transactional ID")
	f.Int64Var(&p.transactionMS, "transaction-duration-ms", 3000,
		"produce in transactions of this duration, in milliseconds")
	f.StringArrayVar(&j.LegacyProperties, "producer-props", nil,
		"alias for --command-property; both accept space-separated name=value pairs")
	f.StringVar(&j.File, "producer.config", "", "alias for --command-config")
	return c
}

func (p *producer) options(c *cobra.Command) ([]kgo.Opt, error) {
	if p.topic == "" {
		return nil, cli.Usagef("--topic is required")
	}

	o, err := p.Options()
	if err := cmp.Or(err, checkFlagRange("num-records", p.records, 1, maxRecords),
		checkFlagRange("warmup-records", p.warmup, 0, p.records-1), p.throttle.Check(),
		checkFlagRange("reporting-interval", p.reportingMS, 1, maxMillis),
		checkFlagRange("transaction-duration-ms", p.transactionMS, 1, maxMillis)); err != nil {
		return nil, err
	}
	if err := p.prepare(c.OutOrStdout()); err != nil {
		return nil, err
	}

	p.transactional = cmp.Or(p.transactional, o.Get("transactional.id"))
	if p.transactional == "" && c.Flags().Changed("transaction-duration-ms") {
		p.transactional = "performance-producer-" + uuid.NewString()
	}
	o.Override("transactional.id", p.transactional, "--transactional-id")

	p.deliveryTimeout = o.DeliveryTimeout()
	p.maxBlockTime = o.MaxBlockTime()
	all := append(o.ProducerOpts(p.maxValueBytes), kgo.DefaultProduceTopic(p.topic),
		kgo.ClientID(cmp.Or(o.Get("client.id"), "perf-producer-client")))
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

	javacompat.AwaitTopic(ctx, k, p.topic, p.maxBlockTime)
	p.progress = newProgress(c.OutOrStdout(), millis(p.reportingMS), p.warmup, fail)
	if p.transactional == "" {
		err = p.produceAll(ctx, k)
	} else {
		err = p.produceTransactionally(ctx, k)
	}

	written := p.progress.printSummary()
	if err != nil || written < p.records {
		return cli.Failf("%s: after %d records: %s",
			cli.Sanitize(p.topic), written, describeProduceError(cmp.Or(context.Cause(ctx), err)))
	}
	return nil
}

// describeProduceError formats a produce error with advice specific to these tools.
func describeProduceError(err error) string {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, kgo.ErrRecordTimeout) {
		return "timed out waiting for acknowledgement; consider increasing delivery.timeout.ms"
	}
	return cli.DescribeError(err, "")
}

func (p *producer) produceAll(ctx context.Context, k *kgo.Client) error {
	for n := int64(0); n < p.records && p.throttle.Wait(ctx, p.progress.start, n); n++ {
		p.send(ctx, k, n)
	}
	return k.Flush(ctx)
}

func (p *producer) send(ctx context.Context, k *kgo.Client, index int64) {
	k.Produce(ctx, &kgo.Record{Key: p.key(index), Value: p.value(index)}, p.progress.newAckCallback(index))
}

// produceTransactionally produces all records in transactions. It aborts a failed transaction so
// that it does not block read_committed consumers.
func (p *producer) produceTransactionally(ctx context.Context, k *kgo.Client) (err error) {
	for n := int64(0); n < p.records && err == nil; {
		n, err = p.runTransaction(ctx, k, n)
	}

	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cli.ConnectTimeout)
		defer cancel()
		if k.AbortBufferedRecords(ctx) == nil {
			_ = k.EndTransaction(ctx, kgo.TryAbort) // on failure, the coordinator aborts it at its timeout
		}
	}
	return err
}

// runTransaction produces records from index n for the transaction duration, commits, and returns
// the next index.
func (p *producer) runTransaction(ctx context.Context, k *kgo.Client, n int64) (next int64, err error) {
	if !p.throttle.Wait(ctx, p.progress.start, n) {
		return n, ctx.Err()
	}

	// The open context only ends the sending of records. The flush and the commit get the delivery
	// timeout in addition.
	open, cancel := context.WithTimeout(ctx, millis(p.transactionMS))
	defer cancel()
	ctx, end := context.WithTimeout(ctx, millis(p.transactionMS)+p.deliveryTimeout)
	defer end()

	if err := k.BeginTransaction(); err != nil {
		return n, err
	}

	// A transaction contains at least one record, because the wait for the first one precedes it.
	for more := true; more; more = n < p.records && p.throttle.Wait(open, p.progress.start, n) {
		p.send(ctx, k, n)
		n++
	}

	if err := cmp.Or(k.Flush(ctx), ctx.Err()); err != nil {
		return n, err
	}
	return n, k.EndTransaction(ctx, kgo.TryCommit)
}
