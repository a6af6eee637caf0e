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
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// consumerRun is what the flags of kafka-console-consumer say.
type consumerRun struct {
	*script
	topic, group, offset, isolation string
	include                         string
	partition                       int32
	begin                           bool
	most                            int
	idle                            int64
	property, formatter             []string
	key, value                      string // deserializers
}

func consoleConsumer(s *script) *cobra.Command {
	o := &consumerRun{script: s}
	c := &cobra.Command{
		Use: "kafka-console-consumer", Short: "Kafka's script that prints records", RunE: func(c *cobra.Command, _ []string) error { return o.run(c) },
		Example: "  troupe kafka-console-consumer --topic orders --from-beginning --max-messages 5\n  troupe kafka-console-consumer --topic orders --property print.key=true",
	}
	f := c.Flags()
	f.StringVar(&o.topic, "topic", "", "what to read")
	f.StringVar(&o.include, "include", "", "read all topics that this regular expression describes")
	f.BoolVar(&o.begin, "from-beginning", false, "from the oldest record on, unless the group has committed something")
	f.IntVar(&o.most, "max-messages", 0, "stop after so many (default: never)")
	f.Int64Var(&o.idle, "timeout-ms", 0, "stop when nothing came for so long (default: never)")
	f.StringVar(&o.group, "group", "", "read as a member of this group")
	f.Int32Var(&o.partition, "partition", -1, "only this partition")
	f.StringVar(&o.offset, "offset", "latest", "earliest, latest or an offset, with --partition")
	f.StringVar(&o.isolation, "isolation-level", "read_uncommitted", "or read_committed")
	f.StringArrayVar(&o.property, "property", nil, "print.key=true, and so print.timestamp, print.partition, print.offset, print.epoch and print.headers; print.value=false;\nkey.separator (a tab), line.separator, headers.separator (,) and null.literal (null)")
	f.StringArrayVar(&o.formatter, "formatter-property", nil, "the same")
	f.StringVar(&o.key, "key-deserializer", "", "as --formatter-property key.deserializer")
	f.StringVar(&o.value, "value-deserializer", "", "as --formatter-property value.deserializer")
	o.AsBefore(f, "consumer")
	c.MarkFlagsMutuallyExclusive("group", "partition")
	c.MarkFlagsMutuallyExclusive("topic", "include")
	c.MarkFlagsMutuallyExclusive("include", "partition")
	return c
}

func (o *consumerRun) run(c *cobra.Command) error {
	form, err := o.form()
	if err != nil {
		return cli.UsageError(err)
	}
	if err := o.take(c.Flags()); err != nil {
		return err
	}
	options, err := o.options()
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
	read, err := o.read(ctx, r, form)
	fmt.Fprintf(r.err, "Processed a total of %d messages\n", read)
	if o.group != "" {
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), within)
		defer cancel()
		err = errors.Join(err, r.client.CommitMarkedOffsets(ending))
	}
	return cli.CommandError(err)
}

// form is how records are printed.
func (o *consumerRun) form() (*printed, error) {
	set, err := javacompat.Pairs("--formatter-property", append(o.property, o.formatter...))
	if err != nil {
		return nil, err
	}
	for name, class := range map[string]string{"key.deserializer": o.key, "value.deserializer": o.value} {
		if class != "" {
			set[name] = class
		}
	}
	return printedBy(set)
}

// take reads what a file for a Java consumer says of reading.
func (o *consumerRun) take(f *pflag.FlagSet) error {
	settings, err := o.Settings()
	if err != nil {
		return err
	}
	o.begin = o.begin || settings["auto.offset.reset"] == "earliest"
	if o.partition < 0 {
		err = settings.Unless(f, "group", "group.id")
	}
	return errors.Join(err, settings.Unless(f, "isolation-level", "isolation.level"))
}

func (o *consumerRun) options() ([]kgo.Opt, error) {
	if o.topic == "" && o.include == "" {
		return nil, errors.New("--topic or --include is needed")
	}
	from := kgo.NewOffset().AtEnd()
	if o.begin || o.offset == "earliest" {
		from = from.AtStart()
	} else if o.offset != "latest" {
		at, err := strconv.ParseInt(o.offset, 10, 64)
		if err != nil || at < 0 || o.partition < 0 {
			return nil, fmt.Errorf("--offset is earliest, latest or, with --partition, a number: not %q", o.offset)
		}
		from = from.At(at)
	}
	options := []kgo.Opt{kgo.ConsumeResetOffset(from), kgo.FetchMaxWait(500 * time.Millisecond)}
	switch o.isolation {
	case "read_committed":
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	case "read_uncommitted":
	default:
		return nil, fmt.Errorf("--isolation-level is read_committed or read_uncommitted, not %q", o.isolation)
	}
	if o.partition >= 0 {
		return append(options, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{o.topic: {o.partition: from}})), nil
	}
	if o.include == "" {
		options = append(options, kgo.ConsumeTopics(o.topic))
	} else if _, err := matching(o.include); err != nil {
		return nil, err
	} else {
		options = append(options, kgo.ConsumeRegex(), kgo.ConsumeTopics(whole(o.include)))
	}
	if o.group != "" {
		options = append(options, kgo.ConsumerGroup(o.group), kgo.AutoCommitMarks())
	}
	return options, nil
}

// read prints records until there are enough, or none comes.
func (o *consumerRun) read(ctx context.Context, r *run, form *printed) (read int, err error) {
	for {
		within, cancel := ctx, context.CancelFunc(func() {})
		if o.idle > 0 {
			within, cancel = context.WithTimeout(ctx, time.Duration(o.idle)*time.Millisecond)
		}
		fetched := r.client.PollRecords(within, 1000)
		over := within.Err() != nil
		if cancel(); over && fetched.NumRecords() == 0 {
			return read, nil
		}
		if err := fetched.Err(); err != nil && !over {
			return read, err
		}
		for _, record := range fetched.Records() {
			if _, err := r.out.Write(cli.SanitizeRecord(r.out, form.line(record))); err != nil {
				return read, err
			}
			r.client.MarkCommitRecords(record)
			if read++; read == o.most {
				return read, nil
			}
		}
	}
}
