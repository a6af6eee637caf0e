package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// consumeOptions holds the flags of `troupe consume`.
type consumeOptions struct {
	format, offset string
	group, grep    string
	filter         filterFlags
	shareGroup     string // share group to join, if any
	partitions     []int32
	limit          int64
	exit, regex    bool
	readCommitted  bool
	raw            bool
	rack           string
	schemas        decodeOptions
}

// ConsumeCommand returns `troupe consume`.
func ConsumeCommand(t *cli.Tool) *cobra.Command {
	o := &consumeOptions{}
	c := &cobra.Command{
		Use:               "consume TOPIC…",
		Short:             "Consume records from topics",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: t.CompleteTopics,
		Long: `Consume records, by default from the start of each topic. Wait for new records until interrupted, or until --num,
--exit or the end of a range stops the command.

--offset accepts ` + PositionHelp + `.
FROM:TO selects a range: @2026-01-31:2026-02-01, 100:200, :end. Its times act like --since and --until.

--format is text (the value), json (one complete record per line) or a template: %t topic, %p partition, %o offset,
%k key, %v value, %h{%k=%v } headers, %d timestamp in ms, %d{strftime[%F %T]}, %v{hex}, %v{base64}, \t and \n.

The text format displays data as JSON if the built-in schema registry has the subject TOPIC-key or TOPIC-value. Other
formats preserve the bytes, but the filters still search that JSON. With --decode, --registry,
schema.registry.url or --proto, all formats and topics are decoded, and the json format adds key_format and
value_format. Data that cannot be decoded is printed unchanged.

The json format is also the input of troupe produce, so it omits aborted records by default, and --exit fails if an open
transaction hides records. Without --raw, it adds key_schema and value_schema to encoded data and partition_count to the
first record, so that produce can reject IDs of another registry and a topic with another partition count.

On a terminal, control characters are escaped and long records are truncated. Neither applies to piped output.`,
		Example: `  troupe consume greetings --exit
  troupe consume orders --offset -10 --exit                     # the last ten offsets of each partition
  troupe consume orders --offset @1h --grep '"total": ?[0-9]{4}'
  troupe consume orders --field customer.id=7
  troupe consume orders --key customer-7 --since 7d --until 1d
  troupe consume orders --format '%p %o %k %v\n' --num 5
  troupe consume orders --format json --decode                  # decode Avro or Protobuf to JSON
  troupe consume orders --proto order.proto:shop.Order
  troupe consume orders --group billing                         # join a group and commit offsets
  troupe consume tasks --share-group workers --num 1            # acquire one record from a share group`,
		RunE: func(c *cobra.Command, args []string) error {
			if !c.Flags().Changed("read-committed") {
				o.readCommitted = o.format == "json"
			}
			return runConsume(t, c, o, args)
		},
	}

	f := c.Flags()
	f.StringVarP(&o.format, "format", "f", "text", "record output format: text, json or a template")
	f.StringVarP(&o.offset, "offset", "o", "start", "start position, or a range as FROM:TO")
	f.StringVarP(&o.group, "group", "g", "", "join this consumer group and commit the offsets of consumed records")
	f.StringVar(&o.shareGroup,
		"share-group", "", "join this share group and acknowledge printed records (see the group setting "+
			"share.auto.offset.reset)")
	f.BoolVar(&o.regex, "regex", false,
		"treat topic names as regular expressions that must match the whole name, such as 'orders-.*'")
	f.StringVar(&o.grep, "grep", "", "print only records whose key, value or headers match this regular expression")
	o.filter.register(c)
	f.Int32SliceVarP(&o.partitions, "partition", "p", nil, "partitions to consume (default: all)")
	f.Int64VarP(&o.limit, "num", "n", 0, "exit after printing this many records")
	f.BoolVarP(&o.exit, "exit", "e", false, "exit at the end offsets observed when the command starts")
	f.BoolVar(&o.readCommitted, "read-committed", false,
		"use the read_committed isolation level (default: only with --format json)")
	f.BoolVar(&o.raw, "raw", false, "do not decode automatically, or escape and truncate records on a terminal")
	f.BoolVar(&o.schemas.always, "decode", false, "decode all formats and topics with the schema registry")
	f.StringVar(&o.rack, "rack", "", "prefer replicas in this rack for fetching")
	f.StringVar(&o.schemas.registry, "registry", "", "schema registry URL for decoding keys and values")
	f.StringVar(&o.schemas.message,
		"proto", "", "decode values as Protobuf without a registry: FILE:MESSAGE, a .proto file or "+
			"descriptor set and a fully qualified type, such as order.proto:shop.Order")
	c.MarkFlagsMutuallyExclusive("group", "share-group")
	return c
}

// recordSink decodes, filters and prints consumed records.
type recordSink struct {
	*cli.Printer
	format        func([]byte, *kgo.Record) ([]byte, error)
	output        *Output
	grep          *regexp.Regexp
	remaining     int64                                              // records left to print; negative means unlimited
	filter        *recordcodec.Matcher                               // may be nil
	decode        func(*kgo.Record) (key, value recordcodec.Decoded) // may be nil
	printsDecoded bool                                               // otherwise, decode serves only the search
	printsLabels  bool                                               // the json format includes recordLabels
	fingerprints  func(*kgo.Record) recordLabels                     // nil unless the json format prints encoded data
	buf           []byte

	partitionCount int // for the labels of the next record, if not zero
}

func (o *consumeOptions) newSink(p *cli.Printer) (s *recordSink, err error) {
	s = &recordSink{Printer: p, output: NewOutput(p.Out, o.raw), remaining: -1}
	if !o.filter.IsZero() {
		s.filter = recordcodec.NewMatcher(o.filter.Filter)
	}
	if o.limit > 0 {
		s.remaining = o.limit
	}

	if s.grep, err = regexp.Compile(o.grep); err != nil {
		return nil, fmt.Errorf("--grep: %w", err)
	}
	s.format, err = newRecordFormatter(o.format)
	return s, err
}

// enableDecoding configures s to decode records if the output or the search needs it.
func (o *consumeOptions) enableDecoding(ctx context.Context, t *cli.Tool, s *recordSink) error {
	// An interrupt must not fail the conversions of the current poll, whose records are still
	// printed. Each request to the registry has its own timeout.
	ctx = context.WithoutCancel(ctx)

	d, err := o.schemas.newDecoder(ctx, t, s.Notef)
	if err != nil {
		return err
	}

	s.printsDecoded = d.isRequested || (o.format == "text" && !o.raw)
	s.printsLabels = s.printsDecoded && o.format == "json"
	searchesDecoded := !o.raw && (o.grep != "" || o.filter.SearchesKey())
	if s.printsDecoded || searchesDecoded {
		s.decode = func(r *kgo.Record) (key, value recordcodec.Decoded) { return d.decode(ctx, r) }
	}
	if o.format == "json" && !s.printsDecoded && !o.raw {
		s.fingerprints = newFingerprinter(ctx, t, s.Notef)
	}
	return nil
}

// errLimitReached stops consumption after --num records.
var errLimitReached = errors.New("record limit reached")

// printRecord adds r to the buffered output unless it is a control record or is filtered out. It
// returns errLimitReached after the last requested record.
func (s *recordSink) printRecord(r *kgo.Record) (err error) {
	if r.Attrs.IsControl() {
		return nil
	}

	var key, value recordcodec.Decoded
	decoded := r
	if s.decode != nil {
		key, value = s.decode(r)
	}
	if key.JSON != nil || value.JSON != nil {
		decoded = withJSON(*r, key, value)
	}

	printed, format := r, s.format
	if s.printsDecoded {
		printed = decoded
	}
	matchesGrep := s.matches(printed) || (printed != decoded && s.matches(decoded))
	if !matchesGrep || (s.filter != nil && !s.filter.Matches(adminclient.BatchRecord(r), key, value)) {
		return nil
	}

	if s.printsLabels {
		format = recordLabels{
			KeyFormat:   cmp.Or(key.Format, recordcodec.Detect(r.Key)),
			ValueFormat: cmp.Or(value.Format, recordcodec.Detect(r.Value)),
		}.appendJSON
	} else if s.fingerprints != nil {
		labels := s.fingerprints(r)
		labels.PartitionCount, s.partitionCount = s.partitionCount, 0
		format = labels.appendJSON
	}
	if s.buf, err = format(s.buf[:0], printed); err != nil {
		return err
	}
	if err = s.output.Write(s.buf); err != nil {
		return err
	}

	s.remaining--
	if s.remaining == 0 {
		return errLimitReached
	}
	return nil
}

// printPoll prints records and flushes the output. It returns the leading records that were printed
// or filtered out, which the caller may commit.
func (s *recordSink) printPoll(records []*kgo.Record) (done []*kgo.Record, err error) {
	n := 0
	for n < len(records) && err == nil {
		if err = s.printRecord(records[n]); err == nil || errors.Is(err, errLimitReached) {
			n++
		}
	}

	if flushErr := s.output.Flush(); flushErr != nil {
		return nil, flushErr
	}
	return records[:n], err
}

// withJSON returns a copy of r in which the decoded fields replace the stored data.
func withJSON(r kgo.Record, key, value recordcodec.Decoded) *kgo.Record {
	if key.JSON != nil {
		r.Key = key.JSON
	}
	if value.JSON != nil {
		r.Value = value.JSON
	}
	return &r
}

func (s *recordSink) matches(r *kgo.Record) bool {
	return s.grep.String() == "" || s.grepMatches(r.Key) || s.grepMatches(r.Value) ||
		slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool {
			return s.grep.MatchString(h.Key + "=" + string(h.Value))
		})
}

// grepMatches also tries JSON without its escape sequences, so that "ü" finds \u00fc.
func (s *recordSink) grepMatches(data []byte) bool {
	unescaped := recordcodec.UnescapeJSON(data)
	return s.grep.Match(data) || (len(unescaped) < len(data) && s.grep.Match(unescaped))
}

func (o *consumeOptions) clientOptions() []kgo.Opt {
	// Transaction markers are not printed, but they advance the position, so that a range can end
	// with one.
	opts := []kgo.Opt{kgo.KeepControlRecords(), kgo.Rack(o.rack), kgo.FetchMaxWait(500 * time.Millisecond)}
	if o.readCommitted {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	return opts
}

// subscriptionOptions returns the client options for subscribing to topics as a group member.
func (o *consumeOptions) subscriptionOptions(topics []string) []kgo.Opt {
	opts := o.clientOptions()
	if o.regex {
		opts = append(opts, kgo.ConsumeRegex())
		topics = slices.Clone(topics)
		for i := range topics {
			topics[i] = cli.AnchorPattern(topics[i])
		}
	}
	return append(opts, kgo.ConsumeTopics(topics...))
}

func runConsume(t *cli.Tool, c *cobra.Command, o *consumeOptions, topics []string) error {
	if err := o.parseFilter(c, time.Now()); err != nil {
		return err
	}
	from, to, err := parseRange(o.offset, time.Now())
	if err != nil {
		return err
	}
	if to != nil {
		*to = o.filter.addRange(from, *to)
	}

	ctx := cli.SignalContext(c)
	out, err := o.newSink(cli.NewPrinter(c, "text"))
	if err == nil {
		err = o.enableDecoding(ctx, t, out)
	}
	if err != nil {
		return err
	}

	if o.group != "" {
		if to != nil || o.exit || o.partitions != nil {
			return errors.New(
				"--group cannot be combined with --exit, --partition or a range; use --num to limit the output")
		}
		return consumeInGroup(ctx, t, c, o, from, out, topics)
	}
	if o.shareGroup != "" {
		return consumeInShareGroup(ctx, t, c, o, out, topics)
	}
	return consumeRange(ctx, t, c, o, from, to, out, topics)
}

// consumeRange consumes without a group. to is nil for an unbounded read.
func consumeRange(
	ctx context.Context, t *cli.Tool, c *cobra.Command, o *consumeOptions, from Position, to *Position,
	out *recordSink, topics []string,
) error {
	s, err := t.Connect(ctx, c, append(o.clientOptions(), kgo.WithPools(&fetchPools{}))...)
	if err != nil {
		return err
	}
	defer s.Client.Close()

	if o.exit && to == nil {
		to = &Position{From: adminclient.FromEnd}
	}
	reader, err := newRangeReader(ctx, s, o, from, to, topics)
	if err != nil {
		return s.CommandError(err)
	}

	// Failing before the first record prevents a partial copy. With --num, the visible records may
	// suffice.
	var hiddenErr error
	readsToEnd := to != nil && *to == Position{From: adminclient.FromEnd}
	if readsToEnd && o.readCommitted && !c.Flags().Changed("read-committed") {
		hiddenErr = reader.requireNoHiddenRecords(ctx)
	}
	if hiddenErr != nil && o.limit <= 0 {
		return hiddenErr
	}

	if names := reader.topics.Names(); len(names) == 1 && o.partitions == nil {
		out.partitionCount = len(reader.topics[names[0]].Partitions)
	}

	reader.afterPoll = out.output.Flush
	err = reader.run(ctx, func(r *kgo.Record) error {
		defer r.Recycle()
		return out.printRecord(r)
	})
	if flushErr := out.output.Flush(); flushErr != nil {
		return s.CommandError(flushErr)
	}
	if errors.Is(err, errLimitReached) || ctx.Err() != nil {
		return nil
	}
	return cmp.Or(s.CommandError(err), hiddenErr)
}

// consumeInGroup consumes as a consumer group member. It commits only records that were printed or
// filtered out.
func consumeInGroup(
	ctx context.Context, t *cli.Tool, c *cobra.Command, o *consumeOptions, from Position, out *recordSink,
	topics []string,
) error {
	reset := kgo.NewOffset()
	switch from.From {
	case adminclient.FromStart:
		reset = reset.AtStart().Relative(from.N)
	case adminclient.FromEnd:
		reset = reset.AtEnd().Relative(from.N)
	case adminclient.AtTime:
		reset = reset.AfterMilli(from.N)
	default:
		return errors.New("with --group, --offset must be start, end or @TIME and applies only without " +
			"committed offsets; use `troupe group reset` to set exact offsets")
	}

	s, err := t.Connect(ctx, c,
		append(o.subscriptionOptions(topics), kgo.ConsumerGroup(o.group), kgo.ConsumeResetOffset(reset),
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
		if err = cmp.Or(deniedTopicsError(fetched), cli.PollError(fetched, c.ErrOrStderr())); err != nil {
			break
		}

		var printed []*kgo.Record
		printed, err = out.printPoll(fetched.Records())
		s.Client.MarkCommitRecords(printed...)
		s.Client.AllowRebalance()
	}

	// The commit must also happen after an interrupt, which has canceled ctx.
	commitCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.Timeout)
	defer cancel()
	commitErr := s.Client.CommitMarkedOffsets(commitCtx)
	if errors.Is(err, errLimitReached) {
		err = nil
	}
	return s.CommandError(errors.Join(err, commitErr))
}
