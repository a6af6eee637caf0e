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

// shareConsumer holds the state of kafka-share-consumer-perf-test.
type shareConsumer struct {
	consumerBase
	threads        int64
	perMemberStats bool
	printMu        sync.Mutex
}

// shareMember is one share group member and its results.
type shareMember struct {
	*kgo.Client
	id   string
	read throughputCounter
	err  error
}

// NewShareConsumerCommand returns the kafka-share-consumer-perf-test command.
func NewShareConsumerCommand(j *javacompat.Client) *cobra.Command {
	o := &shareConsumer{consumerBase: consumerBase{Client: j}}
	c := &cobra.Command{
		Use:     "kafka-share-consumer-perf-test",
		Short:   "Measure share group throughput (compatible with kafka-share-consumer-perf-test.sh)",
		Example: "  troupe config alter group perf-share-consumer --set share.auto.offset.reset=earliest\n  troupe kafka-share-consumer-perf-test --topic load --num-records 1000000 --threads 4",
		RunE:    func(c *cobra.Command, _ []string) error { return o.run(c) },
	}
	o.addFlags(c)
	c.Flags().StringVar(&o.group, "group", "perf-share-consumer", "share group ID")
	c.Flags().Int64Var(&o.threads, "threads", 1, "number of concurrent group members")
	c.Flags().BoolVar(&o.perMemberStats, "show-consumer-stats", false, "print statistics for each member")
	return c
}

func (s *shareConsumer) run(c *cobra.Command) error {
	if s.topic == "" {
		return cli.Usagef("--topic is required")
	}
	set, err := s.options(c)
	if err := cmp.Or(err, checkFlagRange("threads", s.threads, 1, 1000)); err != nil {
		return err
	}
	set.Override("fetch.max.bytes", strconv.FormatInt(s.fetch, 10), "--fetch-size")
	options := append(set.ConsumerOpts(), kgo.ShareGroup(s.group), kgo.ConsumeTopics(s.topic),
		kgo.DisableFetchCRCValidation())
	if err := set.Check(c.ErrOrStderr()); err != nil {
		return err
	}
	ctx, start := cli.SignalContext(c), time.Now()
	members := make([]shareMember, s.threads)
	for i := range members {
		m := &members[i]
		m.id = cmp.Or(set.Get("client.id"), "perf-share-consumer-client") +
			cli.IfElse(s.threads > 1, fmt.Sprint("-", i+1), "")
		if m.Client, err = s.Connect(ctx, append(options, kgo.ClientID(m.id))...); err != nil {
			return err
		}
		defer m.Close()
	}
	s.printHeader("start.time, end.time, data.consumed.in.MB, MB.sec, nMsg.sec, data.consumed.in.nMsg, fetch.time.ms")
	s.runMembers(ctx, members, start)
	return s.finishRun(ctx, members, start)
}

// runMembers consumes concurrently until the record target is reached or a member fails.
func (s *shareConsumer) runMembers(ctx context.Context, members []shareMember, start time.Time) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all sync.WaitGroup
	for i := range members {
		m := &members[i]
		all.Go(func() {
			m.read, m.err = s.consume(ctx, m.Client, start, func(all, window throughputCounter, now time.Time) {
				s.printMu.Lock()
				defer s.printMu.Unlock()
				fmt.Fprintf(s.out, "%s for share consumer %d\n", s.formatStats(all, window, now), i+1)
			})
			if m.err != nil || s.read.Load() >= s.records {
				cancel()
			}
		})
	}
	all.Wait()
}

// finishRun flushes the remaining acknowledgements and prints the totals.
func (s *shareConsumer) finishRun(ctx context.Context, members []shareMember, start time.Time) (err error) {
	all, now := throughputCounter{start: start}, time.Now()
	last, cancel := shutdownContext(ctx)
	defer cancel()
	for i, m := range members {
		if s.perMemberStats {
			fmt.Fprintf(s.out, "Share consumer %d having client id %s consumption metrics- %s\n",
				i+1, m.id, s.formatStats(m.read, m.read, now))
		}
		all.records, all.bytes = all.records+m.read.records, all.bytes+m.read.bytes
		m.MarkAcks(kgo.AckAccept)
		err = cmp.Or(err, m.err, m.FlushAcks(last))
	}
	if err != nil {
		return cli.CommandError(err)
	}
	short := s.checkRecordCount(ctx)
	_, err = fmt.Fprintln(s.out, s.formatStats(all, all, now))
	return errors.Join(short, cli.CommandError(err))
}

// formatStats formats the cumulative totals and the rates for window.
func (s *shareConsumer) formatStats(all, window throughputCounter, now time.Time) string {
	mb, records := window.rates(now.Sub(window.start))
	return fmt.Sprintf("%s, %s, %.4f, %.4f, %.4f, %d, %d", s.date(window.start), s.date(now), all.mb(), mb, records,
		all.records, now.Sub(window.start).Milliseconds())
}
