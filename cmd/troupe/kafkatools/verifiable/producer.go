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

// producer is one run of kafka-verifiable-producer.
type producer struct {
	*javacompat.Client
	eventWriter
	topic, acks, prefix       string
	most, throughput, created int64
	keys                      uint32
	acknowledged              atomic.Int64

	blocking   time.Duration // how long the topic is waited for
	unanswered bool          // acks is 0
}

// Producer is kafka-verifiable-producer.
func Producer(j *javacompat.Client) *cobra.Command {
	p := &producer{Client: j}
	c := &cobra.Command{
		Use: "kafka-verifiable-producer", Short: "Kafka's script that writes numbers, and says of each whether it was acknowledged",
		Example: "  troupe kafka-verifiable-producer --topic numbers --max-messages 1000 --throughput 100",
		RunE:    func(c *cobra.Command, _ []string) error { return p.run(c) },
	}
	f := c.Flags()
	f.StringVar(&p.topic, "topic", "", "where to write")
	f.Int64Var(&p.most, "max-messages", -1, "how many; -1: until Ctrl-C")
	f.Int64Var(&p.throughput, "throughput", -1, "how many a second; -1: as many as the cluster takes")
	f.StringVar(&p.acks, "acks", "-1", "-1, 1 or 0")
	f.Int64Var(&p.created, "message-create-time", -1, "the times of records count from here, in milliseconds since 1970")
	f.StringVar(&p.prefix, "value-prefix", "", "values begin with this and a dot")
	f.Uint32Var(&p.keys, "repeating-keys", 0, "keys are 0, 1, 2 and so on, and 0 again after so many")
	f.StringVar(&j.File, "producer.config", "", "as --command-config")
	return c
}

func (p *producer) options(c *cobra.Command) ([]kgo.Opt, error) {
	if p.topic == "" {
		return nil, cli.Usagef("--topic is needed")
	}
	o, err := p.Options()
	if err := cmp.Or(err, javacompat.Throttle(p.throughput).Check()); err != nil {
		return nil, err
	}
	o.SetDefault("acks", p.acks)
	o.SetDefault("retries", "0") // each failure is to be seen
	p.blocking, p.unanswered = o.MaxBlockTime(), o.Get("acks") == "0"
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
	javacompat.AwaitTopic(ctx, k, p.topic, p.blocking)
	var open sync.WaitGroup
	start, sent := time.Now(), int64(0)
	for ; (p.most < 0 || sent < p.most) && javacompat.Throttle(p.throughput).Wait(ctx, start, sent); sent++ {
		open.Add(1)
		// After Ctrl-C, too, each record has its outcome, within delivery.timeout.ms.
		k.Produce(context.WithoutCancel(ctx), p.record(sent, start), func(r *kgo.Record, err error) {
			defer open.Done()
			p.outcome(r, err)
		})
	}
	open.Wait()
	acknowledged := p.acknowledged.Load()
	p.emitEvent("shutdown_complete", nil)
	p.emitEvent("tool_data", fields{"sent": sent, "acked": acknowledged, "target_throughput": p.throughput, "avg_throughput": float64(acknowledged) / max(time.Since(start), time.Millisecond).Seconds()})
	if acknowledged < sent {
		return cli.Failf("%d of %d records were not acknowledged", sent-acknowledged, sent)
	}
	return outputFailure(ctx)
}

// record is the one that has so many before it.
func (p *producer) record(before int64, start time.Time) *kgo.Record {
	r := &kgo.Record{Topic: p.topic, Value: fmt.Append(nil, cli.IfElse(p.prefix == "", "", p.prefix+"."), before)}
	if p.keys > 0 {
		r.Key = strconv.AppendInt(nil, before%int64(p.keys), 10)
	}
	if p.created >= 0 {
		r.Timestamp = time.UnixMilli(p.created).Add(time.Since(start))
	}
	return r
}

func (p *producer) outcome(r *kgo.Record, err error) {
	said := fields{"key": stringOrNil(r.Key), "value": stringOrNil(r.Value), "topic": r.Topic}
	if err == nil {
		p.acknowledged.Add(1)
		said["partition"], said["offset"] = r.Partition, r.Offset
		if p.unanswered { // the client has made one up
			said["offset"] = -1
		}
		p.emitEvent("producer_send_success", said)
		return
	}
	said["exception"], said["message"] = "CLIENT", err.Error() // where Kafka's names a class of Java
	if coded, is := errors.AsType[*kerr.Error](err); is {
		said["exception"] = coded.Message
	}
	p.emitEvent("producer_send_error", said)
}
