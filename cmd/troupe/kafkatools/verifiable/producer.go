package verifiable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// producer holds the state of kafka-verifiable-producer.
type producer struct {
	*javacompat.Client
	eventWriter
	topic, acks, prefix                   string
	maxMessages, throughput, createTimeMS int64
	keys                                  uint32
	acknowledged                          atomic.Int64

	maxBlockTime time.Duration // timeout for topic metadata
	noAcks       bool          // acks is 0
}

// NewProducerCommand returns the kafka-verifiable-producer command.
func NewProducerCommand(j *javacompat.Client) *cobra.Command {
	p := &producer{Client: j}
	c := &cobra.Command{
		Use:     "kafka-verifiable-producer",
		Short:   "Produce numbered records and print JSON events (compatible with kafka-verifiable-producer.sh)",
		Example: "  troupe kafka-verifiable-producer --topic numbers --max-messages 1000 --throughput 100",
		RunE:    func(c *cobra.Command, _ []string) error { return p.run(c) },
	}
	f := c.Flags()
	f.StringVar(&p.topic, "topic", "", "topic to produce to")
	f.Int64Var(&p.maxMessages, "max-messages", -1, "number of records to produce, or -1 for unlimited")
	f.Int64Var(&p.throughput, "throughput", -1, "maximum records per second, or -1 for unlimited")
	f.StringVar(&p.acks, "acks", "-1", "required acknowledgements: -1, 1 or 0")
	f.Int64Var(&p.createTimeMS, "message-create-time", -1, "initial record timestamp, in Unix milliseconds")
	f.StringVar(&p.prefix, "value-prefix", "", "prefix each value with this string and a dot")
	f.Uint32Var(&p.keys, "repeating-keys", 0, "cycle through this number of integer keys, starting at 0")
	f.StringVar(&j.File, "producer.config", "", "alias for --command-config")
	return c
}

func (p *producer) options(c *cobra.Command) ([]kgo.Opt, error) {
	if p.topic == "" {
		return nil, cli.Usagef("--topic is required")
	}
	o, err := p.Options()
	if err := cmp.Or(err, javacompat.Throttle(p.throughput).Check()); err != nil {
		return nil, err
	}
	o.SetDefault("acks", p.acks)
	o.SetDefault("retries", "0") // report every failure
	p.maxBlockTime, p.noAcks = o.MaxBlockTime(), o.Get("acks") == "0"
	all := o.ProducerOpts(len(p.prefix) + 32)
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
	p.out, p.fail = c.OutOrStdout(), fail
	p.emitEvent("startup_complete", nil)
	javacompat.AwaitTopic(ctx, k, p.topic, p.maxBlockTime)
	var inFlight sync.WaitGroup
	start, sent := time.Now(), int64(0)
	for ; (p.maxMessages < 0 || sent < p.maxMessages) &&
		javacompat.Throttle(p.throughput).Wait(ctx, start, sent); sent++ {
		inFlight.Add(1)
		// Report each record's result within delivery.timeout.ms, even after Ctrl-C.
		k.Produce(context.WithoutCancel(ctx), p.newRecord(sent, start), func(r *kgo.Record, err error) {
			defer inFlight.Done()
			p.reportResult(r, err)
		})
	}
	inFlight.Wait()
	acknowledged := p.acknowledged.Load()
	p.emitEvent("shutdown_complete", nil)
	p.emitEvent("tool_data", fields{
		"sent":              sent,
		"acked":             acknowledged,
		"target_throughput": p.throughput,
		"avg_throughput":    float64(acknowledged) / max(time.Since(start), time.Millisecond).Seconds(),
	})
	if acknowledged < sent {
		return cli.Failf("%d of %d records were not acknowledged", sent-acknowledged, sent)
	}
	return outputFailure(ctx)
}

// newRecord returns the record with the given zero-based index.
func (p *producer) newRecord(index int64, start time.Time) *kgo.Record {
	r := &kgo.Record{Topic: p.topic, Value: fmt.Append(nil, cli.IfElse(p.prefix == "", "", p.prefix+"."), index)}
	if p.keys > 0 {
		r.Key = strconv.AppendInt(nil, index%int64(p.keys), 10)
	}
	if p.createTimeMS >= 0 {
		r.Timestamp = time.UnixMilli(p.createTimeMS).Add(time.Since(start))
	}
	return r
}

func (p *producer) reportResult(r *kgo.Record, err error) {
	event := fields{"key": stringOrNil(r.Key), "value": stringOrNil(r.Value), "topic": r.Topic}
	if err == nil {
		p.acknowledged.Add(1)
		event["partition"], event["offset"] = r.Partition, r.Offset
		if p.noAcks { // the client's offset is synthetic
			event["offset"] = -1
		}
		p.emitEvent("producer_send_success", event)
		return
	}
	event["exception"], event["message"] = "CLIENT", err.Error() // Kafka reports a Java exception class here
	if coded, is := errors.AsType[*kerr.Error](err); is {
		event["exception"] = coded.Message
	}
	p.emitEvent("producer_send_error", event)
}
