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

// consumer holds the state of kafka-verifiable-consumer.
type consumer struct {
	*javacompat.Client
	eventWriter
	topic, group        string
	maxMessages         int64
	closeMS             uint32
	verbose, autoCommit bool
}

// settingFlags maps flags to consumer properties.
var settingFlags = []struct{ flag, setting, defaultValue, usage string }{
	{"group-protocol", "group.protocol", "classic", "group protocol: classic or consumer"},
	{"group-remote-assignor", "group.remote.assignor", "",
		"server-side assignor for the consumer protocol: uniform or range"},
	{"assignment-strategy", "partition.assignment.strategy", "",
		"Kafka assignor class for the classic protocol (default: RangeAssignor)"},
	{"session-timeout", "session.timeout.ms", "", "session timeout for the classic protocol, in milliseconds"},
	{"group-instance-id", "group.instance.id", "", "instance ID for static membership"},
	{"reset-policy", "auto.offset.reset", "earliest",
		"start position without a committed offset: earliest, latest or none"},
}

// NewConsumerCommand returns the kafka-verifiable-consumer command.
func NewConsumerCommand(j *javacompat.Client) *cobra.Command {
	o := &consumer{Client: j}
	c := &cobra.Command{
		Use:     "kafka-verifiable-consumer",
		Short:   "Consume records and print JSON events (compatible with kafka-verifiable-consumer.sh)",
		Example: "  troupe kafka-verifiable-consumer --topic numbers --group-id check --max-messages 1000 --verbose",
		RunE:    func(c *cobra.Command, _ []string) error { return o.run(c) },
	}
	f := c.Flags()
	f.StringVar(&o.topic, "topic", "", "topic to consume")
	f.StringVar(&o.group, "group-id", "", "consumer group ID")
	f.Int64Var(&o.maxMessages, "max-messages", -1, "number of records to consume, or -1 for unlimited")
	f.BoolVar(&o.verbose, "verbose", false, "print an event for each record")
	f.BoolVar(&o.autoCommit, "enable-autocommit", false, "commit offsets periodically without printing commit events")
	f.Uint32Var(&o.closeMS, "close-timeout", 30_000, "timeout for leaving the group, in milliseconds")
	for _, s := range settingFlags {
		f.String(s.flag, s.defaultValue, s.usage)
	}
	f.StringVar(&j.File, "consumer.config", "", "alias for --command-config")
	return c
}

func (cons *consumer) options(c *cobra.Command) ([]kgo.Opt, error) {
	if cons.topic == "" || cons.group == "" {
		return nil, cli.Usagef("--topic and --group-id are required")
	}
	set, err := cons.Options()
	if err != nil {
		return nil, err
	}
	for _, s := range settingFlags {
		if f := c.Flags().Lookup(s.flag); f.Changed {
			set.Override(s.setting, f.Value.String(), "--"+s.flag)
		} else if s.defaultValue != "" {
			set.SetDefault(s.setting, s.defaultValue)
		}
	}
	// Block rebalances between a poll and its commit to match Java's event order.
	all := append(set.GroupOpts(cons.group), kgo.ConsumeTopics(cons.topic), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(cons.onAssigned), kgo.OnPartitionsRevoked(cons.onRevoked),
		kgo.OnPartitionsLost(cons.onLost))
	if !cons.autoCommit {
		all = append(all, kgo.DisableAutoCommit())
	}
	return all, set.Check(c.ErrOrStderr())
}

func (cons *consumer) run(c *cobra.Command) error {
	options, err := cons.options(c)
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(cli.SignalContext(c))
	defer fail(nil)
	cons.out, cons.fail = c.OutOrStdout(), fail
	cons.emitEvent("startup_complete", nil) // emit first: the client joins immediately on creation
	k, err := cons.Connect(ctx, options...)
	if err != nil {
		return err
	}
	defer k.Close()
	err = cons.pollLoop(ctx, k)
	// Kafka emits this event on a signal, or otherwise as the last event.
	requested := sync.OnceFunc(func() { cons.emitEvent("shutdown_requested", nil) })
	if ctx.Err() != nil {
		requested()
	}
	leaving, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Duration(cons.closeMS)*time.Millisecond)
	defer cancel()
	k.AllowRebalance()
	leaveErr := k.LeaveGroupContext(leaving)
	cons.emitEvent("shutdown_complete", nil)
	requested()
	return errors.Join(cli.CommandError(cmp.Or(err, leaveErr)), outputFailure(ctx))
}

// maxPollRecords matches Java's default max.poll.records and limits the records per event.
const maxPollRecords = 500

func (cons *consumer) pollLoop(ctx context.Context, k *kgo.Client) error {
	for read := int64(0); (cons.maxMessages < 0 || read < cons.maxMessages) && ctx.Err() == nil; k.AllowRebalance() {
		wanted := int64(maxPollRecords)
		if cons.maxMessages >= 0 {
			wanted = min(wanted, cons.maxMessages-read)
		}
		fetched := k.PollRecords(ctx, int(wanted))
		if n := fetched.NumRecords(); n > 0 {
			read += int64(n)
			cons.reportAndCommit(ctx, k, fetched)
		}
		for _, e := range fetched.Errors() {
			// Rejoin after losing the group session; fault injection tests depend on this.
			if _, lost := errors.AsType[*kgo.ErrGroupSession](e.Err); ctx.Err() == nil &&
				!(lost && isRecoverableByRejoin(e.Err)) {
				return e.Err
			}
		}
	}
	return nil
}

// isRecoverableByRejoin reports whether rejoining the group may resolve err.
func isRecoverableByRejoin(err error) bool {
	coded, is := errors.AsType[*kerr.Error](err)
	return !is || coded.Retriable || slices.Contains([]*kerr.Error{
		kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.FencedMemberEpoch,
		kerr.StaleMemberEpoch,
	}, coded)
}

// reportAndCommit emits events for fetched records and commits them unless auto-commit is enabled.
func (cons *consumer) reportAndCommit(ctx context.Context, k *kgo.Client, fetched kgo.Fetches) {
	var summaries, offsets []fields
	fetched.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 {
			return
		}
		last := p.Records[len(p.Records)-1].Offset
		summaries = append(summaries, fields{
			"topic":     p.Topic,
			"partition": p.Partition,
			"count":     len(p.Records),
			"minOffset": p.Records[0].Offset,
			"maxOffset": last,
		})
		offsets = append(offsets, fields{"topic": p.Topic, "partition": p.Partition, "offset": last + 1})
	})
	if cons.verbose {
		fetched.EachRecord(func(r *kgo.Record) {
			cons.emitEvent("record_data", fields{
				"key":       stringOrNil(r.Key),
				"value":     stringOrNil(r.Value),
				"topic":     r.Topic,
				"partition": r.Partition,
				"offset":    r.Offset,
			})
		})
	}
	cons.emitEvent("records_consumed", fields{"count": fetched.NumRecords(), "partitions": summaries})
	if cons.autoCommit {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	event := fields{"offsets": offsets, "success": true}
	if err := k.CommitRecords(ctx, fetched.Records()...); err != nil {
		event["success"], event["error"] = false, err.Error()
	}
	cons.emitEvent("offsets_committed", event)
}

func (cons *consumer) onAssigned(_ context.Context, _ *kgo.Client, all map[string][]int32) {
	cons.emitEvent("partitions_assigned", fields{"partitions": partitionFields(all)})
}

func (cons *consumer) onRevoked(ctx context.Context, k *kgo.Client, all map[string][]int32) {
	if cons.autoCommit {
		_ = k.CommitUncommittedOffsets(ctx) // on failure, the next owner rereads some records
	}
	cons.onLost(ctx, k, all)
}

func (cons *consumer) onLost(_ context.Context, _ *kgo.Client, all map[string][]int32) {
	if gone := partitionFields(all); len(gone) > 0 {
		cons.emitEvent("partitions_revoked", fields{"partitions": gone})
	}
}

func partitionFields(all map[string][]int32) []fields {
	list := []fields{}
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		for _, p := range slices.Sorted(slices.Values(all[topic])) {
			list = append(list, fields{"topic": topic, "partition": p})
		}
	}
	return list
}
