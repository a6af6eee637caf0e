package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// consumerOptions holds the kafka-console-consumer flags.
type consumerOptions struct {
	*script
	topic, group, offset, isolation string
	include                         string
	partition                       int32
	fromBeginning                   bool
	maxMessages                     int
	idleTimeoutMS                   int64
	property, formatter             []string
	key, value                      string // deserializers
}

func newConsoleConsumerCommand(s *script) *cobra.Command {
	o := &consumerOptions{script: s}
	c := &cobra.Command{
		Use:     "kafka-console-consumer",
		Short:   "Consume and print records (compatible with kafka-console-consumer.sh)",
		RunE:    func(c *cobra.Command, _ []string) error { return o.run(c) },
		Example: "  troupe kafka-console-consumer --topic orders --from-beginning --max-messages 5\n  troupe kafka-console-consumer --topic orders --property print.key=true",
	}

	f := c.Flags()
	f.StringVar(&o.topic, "topic", "", "topic to consume")
	f.StringVar(&o.include, "include", "", "consume all topics matching this regular expression")
	f.BoolVar(&o.fromBeginning, "from-beginning", false,
		"start at the earliest offset if the group has no committed offset")
	f.IntVar(&o.maxMessages, "max-messages", 0, "exit after this number of records (default: unlimited)")
	f.Int64Var(&o.idleTimeoutMS, "timeout-ms", 0,
		"exit if no record arrives for this many milliseconds (default: no timeout)")
	f.StringVar(&o.group, "group", "", "read as a member of this group")
	f.Int32Var(&o.partition, "partition", -1, "consume only this partition")
	f.StringVar(&o.offset, "offset", "latest", "earliest, latest or an offset, with --partition")
	f.StringVar(&o.isolation,
		"isolation-level", "read_uncommitted", "transaction isolation level: read_uncommitted or read_committed")
	f.StringArrayVar(&o.property, "property", nil,
		"output options: print.key, print.value, print.timestamp, print.partition, "+
			"print.offset, print.epoch, print.headers (true or false);\n"+
			"key.separator (tab), line.separator, headers.separator (,) and null.literal (null)")
	f.StringArrayVar(&o.formatter, "formatter-property", nil, "alias for --property")
	f.StringVar(&o.key, "key-deserializer", "", "shorthand for --formatter-property key.deserializer")
	f.StringVar(&o.value, "value-deserializer", "", "shorthand for --formatter-property value.deserializer")
	o.AddLegacyFlags(f, "consumer")

	c.MarkFlagsMutuallyExclusive("group", "partition")
	c.MarkFlagsMutuallyExclusive("topic", "include")
	c.MarkFlagsMutuallyExclusive("include", "partition")
	return c
}

func (o *consumerOptions) run(c *cobra.Command) error {
	form, err := o.newFormatter()
	if err != nil {
		return cli.UsageError(err)
	}
	if err := o.applyClientSettings(c.Flags()); err != nil {
		return err
	}
	options, err := o.clientOptions()
	if err != nil {
		return cli.UsageError(err)
	}

	ctx := cli.SignalContext(c)
	r, err := o.connect(ctx, c, options...)
	if err != nil {
		return err
	}
	defer r.client.CloseAllowingRebalance()

	if o.topic != "" {
		topics, err := r.admin.ListTopicsWithInternal(ctx, o.topic)
		if err == nil {
			err = topics[o.topic].Err
		}
		if err != nil {
			return cli.CommandError(err)
		}
	}

	read, err := o.printRecords(ctx, r, form)
	fmt.Fprintf(r.err, "Processed a total of %d messages\n", read)
	if o.group != "" {
		// Ctrl-C may have canceled ctx, but the offsets of the printed records must still be
		// committed.
		commitCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), requestTimeout)
		defer cancel()
		err = errors.Join(err, r.client.CommitMarkedOffsets(commitCtx))
	}
	return cli.CommandError(err)
}

// newFormatter builds the record formatter from the flags.
func (o *consumerOptions) newFormatter() (*recordFormatter, error) {
	set, err := javacompat.ParsePairs("--formatter-property", append(o.property, o.formatter...))
	if err != nil {
		return nil, err
	}

	for name, class := range map[string]string{"key.deserializer": o.key, "value.deserializer": o.value} {
		if class != "" {
			set[name] = class
		}
	}
	return newRecordFormatter(set)
}

// applyClientSettings uses Java consumer properties as defaults for the corresponding flags.
func (o *consumerOptions) applyClientSettings(f *pflag.FlagSet) error {
	settings, err := o.Settings()
	if err != nil {
		return err
	}

	o.fromBeginning = o.fromBeginning || settings["auto.offset.reset"] == "earliest"
	if o.partition < 0 {
		err = settings.SetFlagDefault(f, "group", "group.id")
	}
	return errors.Join(err, settings.SetFlagDefault(f, "isolation-level", "isolation.level"))
}

func (o *consumerOptions) clientOptions() ([]kgo.Opt, error) {
	if o.topic == "" && o.include == "" {
		return nil, errors.New("--topic or --include is required")
	}

	from := kgo.NewOffset().AtEnd()
	if o.fromBeginning || o.offset == "earliest" {
		from = from.AtStart()
	} else if o.offset != "latest" {
		at, err := strconv.ParseInt(o.offset, 10, 64)
		if err != nil || at < 0 || o.partition < 0 {
			return nil, fmt.Errorf(
				"--offset must be earliest, latest or, with --partition, a non-negative number; got %q", o.offset)
		}
		from = from.At(at)
	}

	options := []kgo.Opt{kgo.ConsumeResetOffset(from), kgo.FetchMaxWait(500 * time.Millisecond)}
	switch o.isolation {
	case "read_committed":
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	case "read_uncommitted": // This is the client's default.
	default:
		return nil, fmt.Errorf("--isolation-level must be read_committed or read_uncommitted, got %q", o.isolation)
	}

	if o.partition >= 0 {
		partitions := map[string]map[int32]kgo.Offset{o.topic: {o.partition: from}}
		return append(options, kgo.ConsumePartitions(partitions)), nil
	}
	if o.include == "" {
		options = append(options, kgo.ConsumeTopics(o.topic))
	} else if _, err := compileNameFilter(o.include); err != nil {
		return nil, err
	} else {
		options = append(options, kgo.ConsumeRegex(), kgo.ConsumeTopics(anchorPattern(o.include)))
	}

	if o.group != "" {
		options = append(options, kgo.ConsumerGroup(o.group), kgo.AutoCommitMarks())
	}
	return options, nil
}

// printRecords prints records until the message limit, idle timeout or cancellation. It returns the
// number printed.
func (o *consumerOptions) printRecords(ctx context.Context, r *session, form *recordFormatter) (read int, err error) {
	out := records.NewOutput(r.out, false)
	for {
		pollCtx, cancel := ctx, context.CancelFunc(func() {})
		if o.idleTimeoutMS > 0 {
			pollCtx, cancel = context.WithTimeout(ctx, time.Duration(o.idleTimeoutMS)*time.Millisecond)
		}
		fetched := r.client.PollRecords(pollCtx, 1000)
		expired := pollCtx.Err() != nil
		cancel()
		if expired && fetched.NumRecords() == 0 {
			return read, nil
		}
		if err := cli.PollError(fetched, r.err); err != nil && !expired {
			return read, err
		}

		printed := fetched.Records()
		if o.maxMessages > 0 {
			printed = printed[:min(len(printed), o.maxMessages-read)]
		}
		for _, record := range printed {
			if err := out.Write(form.formatRecord(record)); err != nil {
				return read, err
			}
		}
		if err := out.Flush(); err != nil {
			return read, err
		}

		// Only printed records are committed, so the group does not skip the rest of a poll when
		// --max-messages ends it early.
		r.client.MarkCommitRecords(printed...)
		read += len(printed)
		if o.maxMessages > 0 && read == o.maxMessages {
			return read, nil
		}
	}
}
