package perftest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// sharing is one run of kafka-share-consumer-perf-test.
type sharing struct {
	reading
	threads int64
	each    bool
	printer sync.Mutex
}

// sharer is a member of the share group.
type sharer struct {
	*kgo.Client
	id   string
	read tally
	err  error
}

// ShareConsumer is kafka-share-consumer-perf-test.
func ShareConsumer(j *javacompat.Client) *cobra.Command {
	o := &sharing{reading: reading{Client: j}}
	c := &cobra.Command{
		Use: "kafka-share-consumer-perf-test", Short: "Kafka's script that measures how fast a share group reads",
		Example: "  troupe config alter group perf-share-consumer --set share.auto.offset.reset=earliest\n  troupe kafka-share-consumer-perf-test --topic load --num-records 1000000 --threads 4",
		RunE:    func(c *cobra.Command, _ []string) error { return o.run(c) },
	}
	o.flags(c)
	c.Flags().StringVar(&o.group, "group", "perf-share-consumer", "the share group")
	c.Flags().Int64Var(&o.threads, "threads", 1, "how many members read")
	c.Flags().BoolVar(&o.each, "show-consumer-stats", false, "a line for each member")
	return c
}

func (o *sharing) run(c *cobra.Command) error {
	if o.topic == "" {
		return cli.Usagef("--topic is needed")
	}
	set, err := o.options(c)
	if err := cmp.Or(err, bounded("threads", o.threads, 1, 1000)); err != nil {
		return err
	}
	set.Overrule("fetch.max.bytes", strconv.FormatInt(o.fetch, 10), "--fetch-size")
	options := append(set.Consumer(), kgo.ShareGroup(o.group), kgo.ConsumeTopics(o.topic), kgo.DisableFetchCRCValidation())
	if err := set.Check(c.ErrOrStderr()); err != nil {
		return err
	}
	ctx, start := cli.SignalContext(c), time.Now()
	members := make([]sharer, o.threads)
	for i := range members {
		m := &members[i]
		m.id = cmp.Or(set.Text("client.id"), "perf-share-consumer-client") + cli.IfElse(o.threads > 1, fmt.Sprint("-", i+1), "")
		if m.Client, err = o.Connect(ctx, append(options, kgo.ClientID(m.id))...); err != nil {
			return err
		}
		defer m.Close()
	}
	o.head("start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms")
	o.together(ctx, members, start)
	return o.end(ctx, members, start)
}

// together has all members read until there is enough.
func (o *sharing) together(ctx context.Context, members []sharer, start time.Time) {
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	var all sync.WaitGroup
	for i := range members {
		m := &members[i]
		all.Go(func() {
			m.read, m.err = o.consume(ctx, m.Client, start, func(all, window tally, now time.Time) {
				o.printer.Lock()
				defer o.printer.Unlock()
				fmt.Fprintf(o.out, "%s for share consumer %d\n", o.line(all, window, now), i+1)
			})
			if m.err != nil || o.read.Load() >= o.records {
				enough()
			}
		})
	}
	all.Wait()
}

// end prints what was read, and acknowledges the last of it.
func (o *sharing) end(ctx context.Context, members []sharer, start time.Time) (err error) {
	all, now := tally{start: start}, time.Now()
	last, cancel := ending(ctx)
	defer cancel()
	for i, m := range members {
		if o.each {
			fmt.Fprintf(o.out, "Share consumer %d having client id %s consumption metrics- %s\n", i+1, m.id, o.line(m.read, m.read, now))
		}
		all.records, all.bytes = all.records+m.read.records, all.bytes+m.read.bytes
		m.MarkAcks(kgo.AckAccept)
		err = cmp.Or(err, m.err, m.FlushAcks(last))
	}
	if err != nil {
		return cli.CommandError(err)
	}
	short := o.short(ctx)
	_, err = fmt.Fprintln(o.out, o.line(all, all, now))
	return errors.Join(short, cli.CommandError(err))
}

// line is all that was read, and how fast in an interval.
func (o *sharing) line(all, window tally, now time.Time) string {
	mb, records := window.rates(now.Sub(window.start))
	return fmt.Sprintf("%s, %s, %.4f, %.4f, %.4f, %d, %d", o.date(window.start), o.date(now), all.mb(), mb, records, all.records, now.Sub(window.start).Milliseconds())
}
