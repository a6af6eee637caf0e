package records

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/actors/sharepartition/redrive"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// redriving writes dead letters of a share group (KIP-1191) back to where their records came from.
type redriving struct {
	cli.Approval
	consumeOptions
	letters, to string
	believed    []string // topics
	rate        int

	*cli.Session
	configs func(ctx context.Context, s *cli.Session, groups ...string) (kadm.ResourceConfigs, error)
	group   string
}

// Redrive is the command that writes dead letters back. configs are the settings of groups.
func Redrive(t *cli.Tool, complete cobra.CompletionFunc, configs func(context.Context, *cli.Session, ...string) (kadm.ResourceConfigs, error)) *cobra.Command {
	r := &redriving{configs: configs}
	c := &cobra.Command{
		Use: "redrive GROUP", Short: "Write dead letters of a share group back to the topics of their records", Args: cobra.ExactArgs(1), ValidArgsFunction: complete,
		Long: `Writes the records that a share group has given up again, to the topics that they came from: its members get them anew, and so do all
other readers of those topics. Without --yes it tells how many there are.

Without --offset, --partition, --num or --grep it goes on where it ended last, which is committed for the group redrive.GROUP, and so writes
each letter once; a letter that is refused holds up those behind it in its partition, until its cause is mended.
With one of them it writes what they say, again if need be. A record written again has a header ` + deadletter.HeaderRedriven + `,
which names its letter.

Whoever may write to the topic of the letters can make one up. So a letter is refused that names a topic in which the group has no offsets,
unless --topic names that too.`,
		Example: `  troupe group redrive orders                         # how many there are
  troupe group redrive orders --yes --rate 50         # all that are new, 50 a second
  troupe group redrive orders --partition 0 --offset 17:18 --yes        # one
  troupe group redrive orders --offset @1h --grep 'errors.message=.*exceeded' --yes`,
		RunE: func(c *cobra.Command, args []string) error { return r.run(t, c, args[0]) },
	}
	f := c.Flags()
	f.StringVar(&r.letters, "letters", "", "the topic of the letters (default: what the group's settings say)")
	f.StringVar(&r.to, "to", "", "write all records to this topic")
	f.StringSliceVar(&r.believed, "topic", nil, "believe letters of these topics too, though the group has no offsets in them")
	f.IntVar(&r.rate, "rate", 100, "the most records in a second")
	f.StringVar(&r.offset, "offset", "", "where to begin among the letters, or FROM:TO")
	f.Int32SliceVarP(&r.partitions, "partition", "p", nil, "only letters in these partitions")
	f.StringVar(&r.grep, "grep", "", "only letters whose key, value or headers match this regular expression")
	f.Int64VarP(&r.limit, "num", "n", 0, "stop after so many")
	r.AddFlags(c)
	return c
}

// chosen reports whether some letters are meant, not all that are new.
func (r *redriving) chosen() bool {
	return r.offset != "" || r.partitions != nil || r.grep != "" || r.limit > 0
}

func (r *redriving) run(t *cli.Tool, c *cobra.Command, group string) error {
	r.format = "text"
	if r.rate < 1 {
		return cli.Usagef("--rate is 1 at least")
	}
	from, to, err := parseRange(cmp.Or(r.offset, "start"), time.Now())
	if err != nil {
		return cli.UsageError(err)
	}
	ctx := cli.SignalContext(c)
	s, err := t.Connect(ctx, c, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(maxRecordBytes), kgo.BrokerMaxWriteBytes(2*maxRecordBytes))
	if err != nil {
		return err
	}
	defer s.Client.Close()
	r.Session, r.group = s, group
	if r.letters == "" {
		if r.letters, err = r.lettersTopic(ctx); err != nil {
			return cli.CommandError(err)
		}
	}
	if to == nil {
		to = &Position{From: 'e'}
	}
	p, err := newRangeReader(ctx, s, &r.consumeOptions, from, to, []string{r.letters})
	if err != nil {
		return cli.CommandError(err)
	}
	return cli.CommandError(r.carryOut(ctx, p))
}

// lettersTopic is where the group's settings send letters.
func (r *redriving) lettersTopic(ctx context.Context) (string, error) {
	all, err := r.configs(ctx, r.Session, r.group)
	if err != nil {
		return "", err
	}
	for _, of := range all {
		for _, c := range of.Configs {
			if c.Key == configdef.DeadLetterTopic && c.MaybeValue() != "" {
				return c.MaybeValue(), nil
			}
		}
		if of.Err != nil {
			return "", cli.JoinFailures([]cli.Result{cli.NewResult(r.group, "", of.Err, of.ErrMessage)})
		}
	}
	return "", cli.Failf("%s has no topic for dead letters (%s): --letters names one", cli.Sanitize(r.group), configdef.DeadLetterTopic)
}

func (r *redriving) carryOut(ctx context.Context, p *rangeReader) error {
	wanted, err := r.newSink(r.Printer)
	if err != nil {
		return cli.UsageError(err)
	}
	order := redrive.Order{
		Group: r.group, Letters: r.letters, Matches: wanted.matches, Most: r.limit, Remember: !r.chosen(), To: r.to, Rate: r.rate, Plan: r.PlanOnly(),
		Believed: r.believed,
	}
	for _, from := range p.next.Sorted() {
		stop, _ := p.stop.Lookup(from.Topic, from.Partition)
		order.Spans = append(order.Spans, redrive.Span{Partition: from.Partition, From: from.At, Upto: stop.At})
	}
	out, err := redrive.Client{Kafka: r.Client, Patience: r.Tool.Timeout}.Run(ctx, order, nil)
	for _, s := range out.Stuck {
		err = errors.Join(err, stuckAt(s))
	}
	if err == nil && r.PlanOnly() {
		err = r.FinishPlan()
	}
	return errors.Join(r.PrintRows(out.Topics), err)
}

// stuckAt says which letter holds up those behind it, and why.
func stuckAt(s redrive.Stuck) error {
	letter, why := cli.PartitionName(cli.Sanitize(s.Topic), s.Partition), cli.Sanitize(cli.DescribeError(s.Err, ""))
	switch {
	case errors.Is(s.Err, redrive.ErrNoTopic):
		return cli.Failf("there is no topic %s for the letter %s at %d: --to names another", cli.Sanitize(s.To), letter, s.Offset)
	case errors.Is(s.Err, redrive.ErrNotRead):
		return cli.Failf("the letter %s at %d holds up those behind it: %s; if it is not, --topic names the topic", letter, s.Offset, why)
	case s.To == "":
		return cli.Failf("the letter %s at %d holds up those behind it: %s", letter, s.Offset, why)
	}
	return cli.Failf("the letter %s at %d could not be written to %s: %s", letter, s.Offset, cli.Sanitize(s.To), why)
}
