package verifiable

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// consumer is one run of kafka-verifiable-consumer.
type consumer struct {
	*javacompat.Client
	events
	topic, group     string
	most             int64
	closeMS          uint32
	verbose, commits bool // the client does, by itself
}

// settingFlags are flags that stand for a setting of the consumer.
var settingFlags = []struct{ flag, setting, usual, usage string }{
	{"group-protocol", "group.protocol", "classic", "or consumer"},
	{"group-remote-assignor", "group.remote.assignor", "", "uniform or range, for the protocol consumer"},
	{"assignment-strategy", "partition.assignment.strategy", "", "the class of one of Kafka's assignors, for the protocol classic (default: RangeAssignor)"},
	{"session-timeout", "session.timeout.ms", "", "milliseconds, for the protocol classic"},
	{"group-instance-id", "group.instance.id", "", "as a static member"},
	{"reset-policy", "auto.offset.reset", "earliest", "where nothing is committed: earliest, latest or none"},
}

// Consumer is kafka-verifiable-consumer.
func Consumer(j *javacompat.Client) *cobra.Command {
	o := &consumer{Client: j}
	c := &cobra.Command{
		Use: "kafka-verifiable-consumer", Short: "Kafka's script that reads in a group, and says what it is given, reads and commits",
		Example: "  troupe kafka-verifiable-consumer --topic numbers --group-id check --max-messages 1000 --verbose",
		RunE:    func(c *cobra.Command, _ []string) error { return o.run(c) },
	}
	f := c.Flags()
	f.StringVar(&o.topic, "topic", "", "what to read")
	f.StringVar(&o.group, "group-id", "", "as a member of this group")
	f.Int64Var(&o.most, "max-messages", -1, "how many; -1: until Ctrl-C")
	f.BoolVar(&o.verbose, "verbose", false, "an event for each record")
	f.BoolVar(&o.commits, "enable-autocommit", false, "commit now and then, without events")
	f.Uint32Var(&o.closeMS, "close-timeout", 30_000, "how many milliseconds it may take to leave the group")
	for _, s := range settingFlags {
		f.String(s.flag, s.usual, s.usage)
	}
	f.StringVar(&j.File, "consumer.config", "", "as --command-config")
	return c
}

func (o *consumer) options(c *cobra.Command) ([]kgo.Opt, error) {
	if o.topic == "" || o.group == "" {
		return nil, cli.Usagef("--topic and --group-id are needed")
	}
	set, err := o.Options()
	if err != nil {
		return nil, err
	}
	for _, s := range settingFlags {
		if f := c.Flags().Lookup(s.flag); f.Changed {
			set.Overrule(s.setting, f.Value.String(), "--"+s.flag)
		} else if s.usual != "" {
			set.Default(s.setting, s.usual)
		}
	}
	// Partitions are not taken away between records and their commit: events come in Java's order.
	all := append(set.Member(o.group), kgo.ConsumeTopics(o.topic), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(o.assigned), kgo.OnPartitionsRevoked(o.revoked), kgo.OnPartitionsLost(o.lost))
	if !o.commits {
		all = append(all, kgo.DisableAutoCommit())
	}
	return all, set.Check(c.ErrOrStderr())
}

func (o *consumer) run(c *cobra.Command) error {
	options, err := o.options(c)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(cli.SignalContext(c))
	defer fail(nil)
	o.out, o.fail = c.OutOrStdout(), fail
	o.say("startup_complete", nil) // the client joins as soon as it is there
	k, err := o.Connect(ctx, options...)
	if err != nil {
		return err
	}
	defer k.Close()
	err = o.read(ctx, k)
	// Kafka's script says it when its process is to end: at a signal, or else last of all.
	requested := sync.OnceFunc(func() { o.say("shutdown_requested", nil) })
	if ctx.Err() != nil {
		requested()
	}
	leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Duration(o.closeMS)*time.Millisecond)
	defer cancel()
	k.AllowRebalance()
	left := k.LeaveGroupContext(leaving)
	o.say("shutdown_complete", nil)
	requested()
	return errors.Join(cli.CommandError(cmp.Or(err, left)), unheard(ctx))
}

// polled is how many records are in one event at most, as Java's max.poll.records.
const polled = 500

func (o *consumer) read(ctx context.Context, k *kgo.Client) error {
	for read := int64(0); (o.most < 0 || read < o.most) && ctx.Err() == nil; k.AllowRebalance() {
		wanted := int64(polled)
		if o.most >= 0 {
			wanted = min(wanted, o.most-read)
		}
		fetched := k.PollRecords(ctx, int(wanted))
		if n := fetched.NumRecords(); n > 0 {
			read += int64(n)
			o.consumed(ctx, k, fetched)
		}
		for _, e := range fetched.Errors() {
			// A member that has lost its group joins again, which is what tests with faults look at.
			if _, lost := errors.AsType[*kgo.ErrGroupSession](e.Err); ctx.Err() == nil && !(lost && passes(e.Err)) {
				return e.Err
			}
		}
	}
	return nil
}

// passes reports whether joining again may mend an error.
func passes(err error) bool {
	coded, is := errors.AsType[*kerr.Error](err)
	return !is || coded.Retriable || slices.Contains([]*kerr.Error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch}, coded)
}

// consumed tells of records, and commits them.
func (o *consumer) consumed(ctx context.Context, k *kgo.Client, fetched kgo.Fetches) {
	var summaries, offsets []fields
	fetched.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 {
			return
		}
		last := p.Records[len(p.Records)-1].Offset
		summaries = append(summaries, fields{"topic": p.Topic, "partition": p.Partition, "count": len(p.Records), "minOffset": p.Records[0].Offset, "maxOffset": last})
		offsets = append(offsets, fields{"topic": p.Topic, "partition": p.Partition, "offset": last + 1})
	})
	if o.verbose {
		fetched.EachRecord(func(r *kgo.Record) {
			o.say("record_data", fields{"key": text(r.Key), "value": text(r.Value), "topic": r.Topic, "partition": r.Partition, "offset": r.Offset})
		})
	}
	o.say("records_consumed", fields{"count": fetched.NumRecords(), "partitions": summaries})
	if o.commits {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	said := fields{"offsets": offsets, "success": true}
	if err := k.CommitRecords(ctx, fetched.Records()...); err != nil {
		said["success"], said["error"] = false, err.Error()
	}
	o.say("offsets_committed", said)
}

func (o *consumer) assigned(_ context.Context, _ *kgo.Client, all map[string][]int32) {
	o.say("partitions_assigned", fields{"partitions": partitions(all)})
}

func (o *consumer) revoked(ctx context.Context, k *kgo.Client, all map[string][]int32) {
	if o.commits {
		_ = k.CommitUncommittedOffsets(ctx) // else the next member reads some records again
	}
	o.lost(ctx, k, all)
}

func (o *consumer) lost(_ context.Context, _ *kgo.Client, all map[string][]int32) {
	if gone := partitions(all); len(gone) > 0 {
		o.say("partitions_revoked", fields{"partitions": gone})
	}
}

func partitions(all map[string][]int32) []fields {
	list := []fields{}
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		for _, p := range slices.Sorted(slices.Values(all[topic])) {
			list = append(list, fields{"topic": topic, "partition": p})
		}
	}
	return list
}
