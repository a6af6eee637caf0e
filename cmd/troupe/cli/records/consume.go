package records

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// consumption is what the flags of consume say.
type consumption struct {
	format, offset string
	group, grep    string
	sharing        string // with the other members of this share group
	partitions     []int32
	most           int64
	exit, regex    bool
	committed      bool
	raw            bool
	rack           string
	schemas        described
}

// Consume is the command that reads records.
func Consume(t *cli.Tool) *cobra.Command {
	o := &consumption{}
	c := &cobra.Command{
		Use: "consume TOPIC…", Short: "Read records of topics", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Long: `Reads records from the start of topics on and then waits for more, until Ctrl-C, --num records, --exit or the end of a range.

--offset says where: ` + PositionHelp + `.
FROM:TO reads a range: @2026-01-31:2026-02-01, 100:200, :end.

--format says how records are printed: text (the value), json (a line each, with all that a record has), or a format: %t topic,
%p partition, %o offset, %k key, %v value, %h{%k=%v } headers, %d time in ms, %d{strftime[%F %T]}, %v{hex}, %v{base64}, \t and \n.

Keys and values in Avro and Protobuf are shown, and searched, as JSON, if a registry has their schemas (--registry, or the setting
schema.registry.url) or --proto says what they are. What cannot be decoded is shown as it is.

On a terminal control characters are shown by their codes, and of long records the beginning. Into a pipe goes what is there.`,
		Example: `  troupe consume greetings --exit
  troupe consume orders --offset -10 --exit                     # the last ten of each partition
  troupe consume orders --offset @1h --grep '"total": ?[0-9]{4}'
  troupe consume orders --format '%p %o %k %v\n' --num 5
  troupe consume orders --registry http://localhost:8081        # what is in Avro or Protobuf, as JSON
  troupe consume orders --proto order.proto:shop.Order
  troupe consume orders --group billing                         # as a member of a group, which remembers
  troupe consume tasks --share-group workers --num 1            # one record that no other member has`,
		RunE: func(c *cobra.Command, args []string) error { return read(t, c, o, args) },
	}
	f := c.Flags()
	f.StringVarP(&o.format, "format", "f", "text", "how records are printed: text, json or a format")
	f.StringVarP(&o.offset, "offset", "o", "start", "where to begin, or FROM:TO")
	f.StringVarP(&o.group, "group", "g", "", "read as a member of this group, and commit what was printed")
	f.StringVar(&o.sharing, "share-group", "", "share the records with other members of this group; what was printed is done with (see group share.auto.offset.reset)")
	f.BoolVar(&o.regex, "regex", false, "the names are regular expressions, which match from end to end: 'orders-.*'")
	f.StringVar(&o.grep, "grep", "", "only records whose key, value or headers match this regular expression")
	f.Int32SliceVarP(&o.partitions, "partition", "p", nil, "only these partitions")
	f.Int64VarP(&o.most, "num", "n", 0, "stop after so many records")
	f.BoolVarP(&o.exit, "exit", "e", false, "stop at the end, as it is when the command begins")
	f.BoolVar(&o.committed, "read-committed", false, "only what was committed, for records of transactions")
	f.BoolVar(&o.raw, "raw", false, "print control characters and long records as they are, on a terminal too")
	f.StringVar(&o.rack, "rack", "", "read from replicas in this rack, where there are some")
	f.StringVar(&o.schemas.registry, "registry", "", "URL of the registry that has the schemas of keys and values")
	f.StringVar(&o.schemas.message, "proto", "", "FILE:MESSAGE, what values are without a registry; the file is a .proto or protoc's descriptor set, the message has its package: order.proto:shop.Order")
	return c
}

// sink is where records that are wanted go.
type sink struct {
	*cli.Printer
	form func([]byte, *kgo.Record) ([]byte, error)
	tame bool // a terminal reads it
	grep *regexp.Regexp
	left int64                         // records that are still wanted; negative: all
	json func(*kgo.Record) *kgo.Record // decodes what has a schema; nil: nothing has
	buf  []byte
}

func (o *consumption) sink(p *cli.Printer) (s *sink, err error) {
	s = &sink{Printer: p, tame: cli.IsTerminal(p.Out) && !o.raw, left: -1}
	if o.most > 0 {
		s.left = o.most
	}
	if s.grep, err = regexp.Compile(o.grep); err != nil {
		return nil, fmt.Errorf("--grep: %w", err)
	}
	s.form, err = recordForm(o.format)
	return s, err
}

// errEnough ends the reading: nothing more is wanted.
var errEnough = errors.New("enough")

// record prints a record if it is wanted.
func (s *sink) record(r *kgo.Record) (err error) {
	if r.Attrs.IsControl() {
		return nil
	}
	if s.json != nil {
		r = s.json(r)
	}
	if !s.matches(r) {
		return nil
	}
	if s.buf, err = s.form(s.buf[:0], r); err != nil {
		return err
	}
	out := s.buf
	if s.tame {
		out = cli.SanitizeForTerminal(out)
	}
	if _, err = s.Out.Write(out); err != nil {
		return err
	}
	if s.left--; s.left == 0 {
		return errEnough
	}
	return nil
}

func (s *sink) matches(r *kgo.Record) bool {
	return s.grep.String() == "" || s.grep.Match(r.Key) || s.grep.Match(r.Value) ||
		slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return s.grep.MatchString(h.Key + "=" + string(h.Value)) })
}

func (o *consumption) options() []kgo.Opt {
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.Rack(o.rack), kgo.FetchMaxWait(500 * time.Millisecond)}
	if o.committed {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	return opts
}

// subscribing are the options of who has the topics given out by a group.
func (o *consumption) subscribing(topics []string) []kgo.Opt {
	opts := o.options()
	if o.regex {
		opts, topics = append(opts, kgo.ConsumeRegex()), slices.Clone(topics)
		for i := range topics {
			topics[i] = cli.AnchorPattern(topics[i])
		}
	}
	return append(opts, kgo.ConsumeTopics(topics...))
}

func read(t *cli.Tool, c *cobra.Command, o *consumption, topics []string) error {
	from, to, err := parseRange(o.offset, time.Now())
	if err != nil {
		return err
	}
	ctx := cli.SignalContext(c)
	out, err := o.sink(cli.NewPrinter(c, "text"))
	if err == nil {
		out.json, err = o.schemas.decoder(ctx, t, out.Notef)
	}
	if err != nil {
		return err
	}
	if o.group != "" {
		if to != nil || o.exit || o.partitions != nil {
			return errors.New("a member of a group reads what the group gives it: --group goes with --num, not with --exit, --partition or a range")
		}
		return readInGroup(ctx, t, c, o, from, out, topics)
	}
	if o.sharing != "" {
		return readShared(ctx, t, c, o, out, topics)
	}
	s, err := t.Connect(ctx, c, o.options()...)
	if err != nil {
		return err
	}
	defer s.Client.Close()
	if o.exit && to == nil {
		to = &Position{From: 'e'}
	}
	p, err := plan(ctx, s, o, from, to, topics)
	if err != nil {
		return cli.CommandError(err)
	}
	if err = p.run(ctx, out.record); errors.Is(err, errEnough) || ctx.Err() != nil {
		return nil
	}
	return cli.CommandError(err)
}

// readInGroup reads as a member of a group. What was printed is committed, and nothing else.
func readInGroup(ctx context.Context, t *cli.Tool, c *cobra.Command, o *consumption, from Position, out *sink, topics []string) error {
	reset := kgo.NewOffset()
	switch {
	case from.From == 's':
		reset = reset.AtStart().Relative(from.n)
	case from.From == 'e':
		reset = reset.AtEnd().Relative(from.n)
	case from.From == 't':
		reset = reset.AfterMilli(from.n)
	default:
		return errors.New("a group begins at start, end or @TIME where it has committed nothing: `troupe group reset` moves it to offsets")
	}
	s, err := t.Connect(ctx, c, append(o.subscribing(topics), kgo.ConsumerGroup(o.group), kgo.ConsumeResetOffset(reset),
		kgo.AutoCommitMarks(), kgo.BlockRebalanceOnPoll())...)
	if err != nil {
		return err
	}
	defer s.Client.CloseAllowingRebalance()
	for err == nil {
		fetched := s.Client.PollRecords(ctx, 1000)
		if ctx.Err() != nil {
			break
		}
		if err = fetched.Err(); err != nil {
			break
		}
		for _, r := range fetched.Records() {
			if err = out.record(r); err != nil && !errors.Is(err, errEnough) {
				break
			}
			if s.Client.MarkCommitRecords(r); err != nil {
				break
			}
		}
		s.Client.AllowRebalance()
	}
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.Timeout)
	defer cancel()
	committed := s.Client.CommitMarkedOffsets(ending)
	if errors.Is(err, errEnough) {
		err = nil
	}
	return cli.CommandError(errors.Join(err, committed))
}
