package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// production is what the flags of produce say.
type production struct {
	format, report string
	key            string
	headers        []string
	partition      int32
	tombstone      bool
	compression    string
	acks           string
	batch          batchBytes
	schemas        describing
}

// Produce is the command that writes records.
func Produce(t *cli.Tool) *cobra.Command {
	p := &production{}
	c := &cobra.Command{
		Use: "produce TOPIC [VALUE…]", Short: "Write records to a topic", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Long: `Writes records to a topic: the values that are given, or else what standard input has, a line each. The command ends when all
are acknowledged, with exit code 1 if one is not, or if none is for as long as --timeout says.
A topic that is not there is made, if the cluster does so.

--format says how the input is read: text (a value a line), json (a line each, as consume --format json writes them), or a format:
%k the key, %v the value, %h{%k=%v } headers, %p the partition, %d the time in ms, \t and \n; a length before what it is of, such
as %V{big32}%v, reads anything.

With --schema each value is JSON, and is written in Avro or Protobuf, as its schema in a registry says (--registry, or the setting
schema.registry.url). Of a union in Avro the first that fits counts, unless the value is written {"name of its type": value}.`,
		Example: `  troupe produce greetings hello
  echo hello | troupe produce greetings
  troupe produce orders --key 42 --header source=shop '{"total": 9}'
  troupe produce orders --format '%k\t%v\n' < orders.tsv
  troupe produce orders --key 42 --tombstone      # a record without a value: compaction forgets the key
  troupe produce orders --registry http://localhost:8081 --schema orders-value '{"total": 9}'
  troupe consume orders --exit --format json | troupe produce copy --format json`,
		RunE: func(c *cobra.Command, args []string) error { return write(t, c, p, args[0], args[1:]) },
	}
	f := c.Flags()
	f.StringVarP(&p.format, "format", "f", "text", "how the input is read: text, json or a format")
	f.StringVarP(&p.report, "output-format", "o", "", "what is printed for each record that is acknowledged: json or a format, such as '%p %o\\n'")
	f.StringVarP(&p.key, "key", "k", "", "the key of records that bring none")
	f.StringArrayVarP(&p.headers, "header", "H", nil, "key=value, for every record")
	f.Int32VarP(&p.partition, "partition", "p", -1, "write to this partition, whatever the key")
	f.BoolVarP(&p.tombstone, "tombstone", "Z", false, "write one record without a value; of the input, empty values are none")
	f.StringVarP(&p.compression, "compression", "z", "snappy", "none, gzip, snappy, lz4 or zstd")
	f.StringVar(&p.schemas.registry, "registry", "", "URL of the registry that has the schemas")
	f.StringVar(&p.schemas.value, "schema", "", "the schema of values: a subject, of which the newest counts, or an id")
	f.StringVar(&p.schemas.key, "key-schema", "", "the schema of keys")
	f.StringVar(&p.acks, "acks", "all", "all, 1 or 0: who has to have a record before it counts as written")
	return c
}

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// producedBytes is the largest record: what a topic may take at most.
const producedBytes = 32 << 20

func (p *production) options() ([]kgo.Opt, error) {
	codec, ok := codecs[p.compression]
	if !ok {
		return nil, fmt.Errorf("--compression is none, gzip, snappy, lz4 or zstd, not %q", p.compression)
	}
	opts := []kgo.Opt{
		kgo.ProducerBatchCompression(codec), kgo.AllowAutoTopicCreation(), kgo.ProducerBatchMaxBytesFn(p.batch.of), kgo.BrokerMaxWriteBytes(2 * producedBytes),
		kgo.UnknownTopicRetries(askedAgain),
	}
	if p.partition >= 0 || strings.Contains(p.format, "%p") {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	switch strings.ToLower(p.acks) {
	case "all", "-1":
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	default:
		return nil, fmt.Errorf("--acks is all, 1 or 0, not %q", p.acks)
	}
	return opts, nil
}

// source is where the records come from.
func (p *production) source(in io.Reader, values []string) (func() (*kgo.Record, error), error) {
	if p.tombstone && len(values) == 0 && p.key != "" {
		values = []string{""}
	}
	if len(values) == 0 {
		return recordSource(in, p.format)
	}
	return func() (*kgo.Record, error) {
		if len(values) == 0 {
			return nil, io.EOF
		}
		r := &kgo.Record{Value: []byte(values[0])}
		values = values[1:]
		return r, nil
	}, nil
}

// write produces until the source is dry.
func write(t *cli.Tool, c *cobra.Command, p *production, topic string, values []string) error {
	opts, err := p.options()
	if err != nil {
		return err
	}
	more, err := headers(p.headers)
	if err != nil {
		return err
	}
	next, err := p.source(c.InOrStdin(), values)
	if err != nil {
		return err
	}
	ctx := cli.SignalContext(c)
	encode, err := p.schemas.encoder(ctx, t)
	if err != nil {
		return err
	}
	s, err := t.Connect(ctx, c, opts...)
	if err != nil {
		return err
	}
	defer s.Client.Close()
	p.batch.learn(ctx, s, topic)
	report, err := p.reporter(s.Printer, topic)
	if err != nil {
		return err
	}
	return cli.CommandError(produceAll(ctx, s, report, func() (*kgo.Record, error) {
		r, err := next()
		if err != nil {
			return nil, err
		}
		p.complete(r)
		r.Topic, r.Headers = topic, append(r.Headers, more...)
		return r, encode(r)
	}))
}

// complete gives a record what the flags say.
func (p *production) complete(r *kgo.Record) {
	if r.Key == nil && p.key != "" {
		r.Key = []byte(p.key)
	}
	if p.tombstone && len(r.Value) == 0 {
		r.Value = nil
	}
	if p.partition >= 0 {
		r.Partition = p.partition
	}
}

// reports tells of records that were acknowledged.
type reports struct {
	*cli.Printer
	topic string
	form  func([]byte, *kgo.Record) ([]byte, error) // nil: only how many
	mu    sync.Mutex
	n     int
	last  *kgo.Record
	err   error // the first
}

func (p *production) reporter(out *cli.Printer, topic string) (r *reports, err error) {
	r = &reports{Printer: out, topic: topic}
	if p.report != "" {
		r.form, err = recordForm(p.report)
	}
	return r, err
}

// done is called once for each record, by any goroutine.
func (r *reports) done(record *kgo.Record, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil && r.form != nil {
		var line []byte
		if line, err = r.form(nil, record); err == nil {
			_, err = r.Out.Write(line)
		}
	}
	if err != nil {
		if r.err == nil {
			r.err = err
		}
		return
	}
	r.n, r.last = r.n+1, record
}

// produceAll writes what the source has, and waits until all is acknowledged or one is refused.
func produceAll(ctx context.Context, s *cli.Session, r *reports, next func() (*kgo.Record, error)) error {
	patience, ctx, cancel := patient(ctx, s.Tool.Timeout)
	defer cancel()
	send := func(record *kgo.Record) {
		patience.sent()
		s.Client.Produce(ctx, record, func(record *kgo.Record, err error) {
			patience.answered()
			if r.done(record, err); err != nil {
				cancel()
			}
		})
	}
	var wrong error
	dry := make(chan error, 1)
	go func() { dry <- drain(ctx, next, send) }()
	select {
	case wrong = <-dry:
	case <-ctx.Done(): // the source may stay open, and silent, for ever
		wrong = context.Cause(ctx)
	}
	flushed := s.Client.Flush(ctx)
	if s.Client.BufferedProduceRecords() == 0 {
		flushed = nil // ctx ended when all had been answered
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.form == nil {
		r.summary()
	}
	failed := cmp.Or(r.err, flushed)
	if late := new(unanswered); failed != nil && errors.As(context.Cause(ctx), late) {
		failed = *late
	}
	if failed = cmp.Or(failed, wrong); failed != nil {
		return cli.Failf("%s: after %d records: %s", cli.Sanitize(r.topic), r.n, cli.DescribeError(failed, ""))
	}
	return nil
}

// drain sends what a source has until it is dry or ctx ends, and tells what is wrong with it.
func drain(ctx context.Context, next func() (*kgo.Record, error), send func(*kgo.Record)) error {
	for read := 1; ; read++ {
		record, err := next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.As(err, new(misfit)):
			return fmt.Errorf("record %d of the input: %w", read, err)
		case err != nil:
			return fmt.Errorf("record %d of the input does not have the form that --format says: %w", read, err)
		}
		send(record)
	}
}

// summary says what was written.
func (r *reports) summary() {
	switch {
	case r.n == 1:
		r.Notef("1 record written to %s, partition %d, offset %d", cli.Sanitize(r.topic), r.last.Partition, r.last.Offset)
	case r.n > 1:
		r.Notef("%d records written to %s", r.n, cli.Sanitize(r.topic))
	}
}

// askedAgain is how often a topic that is not there is asked for, ten times a second: Kafka says
// that there is none while it makes one, which takes seconds if it is busy.
const askedAgain = 60
