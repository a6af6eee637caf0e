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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// produceOptions holds the flags of `troupe produce`.
type produceOptions struct {
	format, outputFormat string
	key                  string
	headers              []string
	partition            int32
	repartition          bool
	tombstone            bool
	compression          string
	acks                 string
	batch                batchLimit
	schemas              encodeOptions

	deletesKey bool // the only record is a tombstone for --key, whose partitions are unknown
}

// ProduceCommand returns `troupe produce`.
func ProduceCommand(t *cli.Tool) *cobra.Command {
	p := &produceOptions{}
	c := &cobra.Command{
		Use:               "produce TOPIC [VALUE…]",
		Short:             "Produce records to a topic",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: t.CompleteTopics,
		Long: `Produce the VALUE arguments, or one record per line of standard input, and wait for all acknowledgements. Exit with code 1
if a record fails or no acknowledgement arrives within --timeout. A missing topic is created if the cluster allows it.

--format is text (one value per line), json (the output of consume --format json) or a template: %k key, %v value,
%H header count, %h{%k=%v } headers, %p partition, %d timestamp in ms, \t and \n. A tombstone requires "value": null
or --tombstone. To copy a topic with its schemas, use troupe topic export.

Keys are hashed with Java's murmur2, unlike in librdkafka. --key with --tombstone and no VALUE, or one empty VALUE,
reads no input. Without --partition, it searches the topic, and also writes to each partition that holds the key. If
that search is incomplete, the exit code is 1.

Lines must be UTF-8, or UTF-16 with a byte order mark. The mark, the CR of CRLF and the blank rows of a table are
removed. A template does not interpret CSV quotes, and rejects a cell that has them. To send exact bytes, use --raw,
a length prefix such as %V{big32}%v, or %v for the whole input.

If the schema registry has the subject TOPIC-key or TOPIC-value, the key or value must be JSON. It is validated and
encoded with the latest Avro, Protobuf or JSON schema. Null and data that already has a schema ID are not changed.
--schema and --key-schema select other schemas, and --raw ignores the topic's subjects.
An Avro union uses the first matching branch unless you write the value as {"type name": value}.`,
		Example: `  troupe produce greetings hello
  echo hello | troupe produce greetings
  troupe produce orders --key 42 --header source=shop '{"total": 9}'
  troupe produce orders --format '%k\t%v\n' < orders.tsv
  troupe produce orders --key 42 --tombstone      # write a null value so that compaction deletes the key
  troupe produce orders --schema shop.Order '{"total": 9}'
  troupe consume orders --exit --format json | troupe produce copy --format json   # needs equal partition counts`,
		RunE: func(c *cobra.Command, args []string) error {
			if p.key == "" && c.Flags().Changed("key") && p.isSingleTombstone(args[1:]) {
				return cli.Usagef("--key is empty: specify the key that --tombstone deletes")
			}

			next, err := p.newSource(c.InOrStdin(), args[0], args[1:])
			if err != nil {
				return err
			}
			return p.run(t, c, args[0], next)
		},
	}

	f := c.Flags()
	f.StringVarP(&p.format, "format", "f", "text", "input format: text, json or a template")
	f.StringVarP(&p.outputFormat,
		"output-format", "o", "", "print each acknowledged record as json or with a template such as '%p %o\\n'")
	f.StringVarP(&p.key, "key", "k", "", "key for records that have no key")
	f.StringArrayVarP(&p.headers, "header", "H", nil, "header to add to every record, as key=value")
	f.Int32VarP(&p.partition, "partition", "p", anyPartition, "produce to this partition regardless of the key")
	f.BoolVar(&p.repartition, "repartition", false, repartitionUsage)
	f.BoolVarP(&p.tombstone, "tombstone", "Z", false,
		"write empty values as null; with --key and no VALUE, delete that key")
	f.StringVarP(&p.compression, "compression", "z", "snappy", "compression codec: none, gzip, snappy, lz4 or zstd")
	f.StringVar(&p.schemas.registry, "registry", "", "schema registry URL (default: the built-in registry)")
	f.StringVar(&p.schemas.value, "schema", "", "value schema: a subject (latest version) or a schema ID")
	f.StringVar(&p.schemas.key, "key-schema", "", "key schema: a subject (latest version) or a schema ID")
	f.BoolVar(&p.schemas.raw, "raw", false, "write the bytes of each line unchanged, even if the topic has a schema")
	f.StringVar(&p.acks, "acks", "all", "required acknowledgements: all, 1 or 0")
	c.MarkFlagsMutuallyExclusive("partition", "repartition")
	return c
}

const repartitionUsage = "ignore the partitions in the input, and partition by key as Java clients do"

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// maxRecordBytes is the maximum record size. It covers the largest allowed max.message.bytes.
const maxRecordBytes = 60 << 20

// maxBufferedBytes bounds the unacknowledged records. The client rejects a record that exceeds it.
const maxBufferedBytes = maxRecordBytes + 1<<20

func (p *produceOptions) clientOptions() ([]kgo.Opt, error) {
	codec, ok := codecs[p.compression]
	if !ok {
		return nil, fmt.Errorf("--compression must be none, gzip, snappy, lz4 or zstd, got %q", p.compression)
	}

	opts := []kgo.Opt{
		kgo.ProducerBatchCompression(codec), kgo.AllowAutoTopicCreation(),
		kgo.ProducerBatchMaxBytesFn(p.batch.forTopic), kgo.BrokerMaxWriteBytes(2 * maxRecordBytes),
		kgo.UnknownTopicRetries(unknownTopicRetries), kgo.MaxBufferedBytes(maxBufferedBytes),
		kgo.RecordPartitioner(inputPartitioner{}),
	}

	switch strings.ToLower(p.acks) {
	case "all", "-1":
		// This is the client's default, and the only level that permits idempotent writes.
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	default:
		return nil, fmt.Errorf("--acks must be all, 1 or 0, got %q", p.acks)
	}
	return opts, nil
}

// isSingleTombstone reports whether the VALUE arguments request one tombstone for --key.
func (p *produceOptions) isSingleTombstone(values []string) bool {
	hasNoValue := len(values) == 0 || (len(values) == 1 && values[0] == "")
	return p.tombstone && hasNoValue
}

// newSource returns the source of values or, if values is empty, of the records in the input.
func (p *produceOptions) newSource(in io.Reader, topic string, values []string) (recordSource, error) {
	if p.key != "" && p.isSingleTombstone(values) {
		values = []string{""}
		p.deletesKey = p.partition < 0
	}

	switch {
	case len(values) > 0:
		return newArgumentSource(values), nil
	case p.format == "json":
		return newJSONSource(in, topic), nil
	case p.format == "text":
		return newTextSource(in, p.schemas.raw), nil
	}
	return newTemplateSource(in, p.format, p.schemas.raw, p.tombstone)
}

// Produce writes the records from next, which ends with io.EOF, and waits for their acknowledgements.
// Like Kafka's console producer, it partitions by key and ignores schemas.
func Produce(t *cli.Tool, c *cobra.Command, topic, compression, acks string, next func() (*kgo.Record, error)) error {
	p := &produceOptions{
		partition: anyPartition, repartition: true, compression: compression, acks: acks,
		schemas: encodeOptions{raw: true},
	}
	return p.run(t, c, topic, func() (inputRecord, error) {
		r, err := next()
		return inputRecord{Record: r}, err
	})
}

// run produces the records from next to topic.
func (p *produceOptions) run(t *cli.Tool, c *cobra.Command, topic string, next recordSource) error {
	opts, err := p.clientOptions()
	if err != nil {
		return err
	}
	extraHeaders, err := parseHeaders(p.headers)
	if err != nil {
		return err
	}

	ctx := cli.SignalContext(c)
	s, err := t.Connect(ctx, c, opts...)
	if err != nil {
		return err
	}
	defer s.Client.Close()

	target := describeTarget(ctx, s, topic)
	p.batch.loadFromTopic(target)
	report, err := p.newReporter(s.Printer, target)
	if err != nil {
		return err
	}
	encoder, err := p.schemas.newEncoder(ctx, s, report.note)
	if err != nil {
		return err
	}

	nextEncoded := func() (*kgo.Record, error) {
		r, err := next()
		if err != nil {
			return nil, err
		}

		retainsPartitions := p.partition < 0 && !p.repartition
		if retainsPartitions && r.partitionCount > 0 {
			if err := target.requirePartitionCount(ctx, s, r.partitionCount); err != nil {
				return nil, err
			}
		}

		p.applyFlags(r.Record)
		r.Topic = topic
		r.Headers = append(r.Headers, extraHeaders...)
		return r.Record, encoder.encode(ctx, r)
	}
	if !p.deletesKey {
		return cli.CommandError(produceAll(ctx, s, report, nextEncoded))
	}

	tombstone, err := nextEncoded()
	if err != nil {
		return cli.Failf("%s: %w", cli.Sanitize(topic), err)
	}
	return cli.CommandError(p.deleteKey(ctx, c, s, report, tombstone))
}

// applyFlags applies --key, --tombstone, --partition and --repartition to r.
func (p *produceOptions) applyFlags(r *kgo.Record) {
	if r.Key == nil && p.key != "" {
		r.Key = []byte(p.key)
	}
	if p.tombstone && len(r.Value) == 0 {
		r.Value = nil
	}
	if p.partition >= 0 || p.repartition {
		r.Partition = p.partition
	}
}

// deliveryReporter counts acknowledged records and optionally prints them.
type deliveryReporter struct {
	*cli.Printer
	topic  targetTopic
	format func([]byte, *kgo.Record) ([]byte, error) // nil to print only a summary
	mu     sync.Mutex
	n      int
	last   *kgo.Record
	err    error // first error

	// The input position and the partition of the record that caused err.
	errAt        int
	errPartition int32
}

func (p *produceOptions) newReporter(out *cli.Printer, topic targetTopic) (r *deliveryReporter, err error) {
	r = &deliveryReporter{Printer: out, topic: topic}
	if p.outputFormat != "" {
		r.format, err = newRecordFormatter(p.outputFormat)
	}
	return r, err
}

// note is like Notef, but is safe for concurrent use with the delivery callbacks.
func (r *deliveryReporter) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Notef(format, args...)
}

// onDelivery records the result of one record. It is safe for concurrent use.
func (r *deliveryReporter) onDelivery(position int, record *kgo.Record, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if err == nil && r.format != nil {
		var line []byte
		if line, err = r.format(nil, record); err == nil {
			_, err = r.Out.Write(line)
		}
	}

	if err != nil {
		if r.err == nil {
			r.err = err
			r.errAt, r.errPartition = position, record.Partition
		}
		return
	}

	if r.n == 0 && r.topic.missing {
		r.Notef("topic %s did not exist and was created automatically", cli.Sanitize(r.topic.name))
	}
	r.n++
	r.last = record
}

// produceAll produces the records from next and waits until all are acknowledged or one fails.
func produceAll(ctx context.Context, s *cli.Session, r *deliveryReporter, next func() (*kgo.Record, error)) error {
	watchdog, ctx, cancel := newAckWatchdog(ctx, s.Tool.Timeout)
	defer cancel()

	send := func(position int, record *kgo.Record) {
		watchdog.onSend()
		s.Client.Produce(ctx, record, func(record *kgo.Record, err error) {
			watchdog.onResponse()
			r.onDelivery(position, record, err)
			if err != nil {
				cancel()
			}
		})
	}

	var sourceErr error
	sourceDone := make(chan error, 1)
	go func() { sourceDone <- sendAll(ctx, next, send) }()
	select {
	case sourceErr = <-sourceDone:
	case <-ctx.Done(): // The source may block indefinitely.
		sourceErr = context.Cause(ctx)
	}

	flushErr := s.Client.Flush(ctx)
	if s.Client.BufferedProduceRecords() == 0 {
		flushErr = nil // Ignore a cancellation after all records completed.
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.format == nil {
		r.printSummary()
	}

	failed := cmp.Or(r.err, flushErr)
	if timeoutErr := new(ackTimeoutError); failed != nil && errors.As(context.Cause(ctx), timeoutErr) {
		failed = s.WithLastBrokerError(*timeoutErr)
	}
	if errors.Is(failed, kerr.InvalidRecord) {
		failed = errors.New(r.topic.explainInvalidRecord(r.errAt))
	}
	if isMissingPartition(failed) {
		failed = fmt.Errorf("record %d of the input is for partition %d, which does not exist: add partitions, "+
			"or use --repartition to partition by key", r.errAt, r.errPartition)
	}
	if errors.Is(failed, kerr.PolicyViolation) {
		failed = r.topic.explainPolicyViolation(context.WithoutCancel(ctx), s) // The failure canceled ctx.
	}

	failed = cmp.Or(failed, sourceErr)
	if failed != nil {
		return cli.Failf("%s: after %s: %w",
			cli.Sanitize(r.topic.name), diagnosis.Count(r.n, "record"), cli.DescribedError(failed, ""))
	}
	return nil
}

// sendAll passes records and their 1-based positions to send until EOF, an input error or
// cancellation.
func sendAll(ctx context.Context, next func() (*kgo.Record, error), send func(int, *kgo.Record)) error {
	for read := 1; ; read++ {
		record, err := next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.As(err, new(encodingError)):
			return fmt.Errorf("record %d of the input: %w", read, err)
		case errors.As(err, new(lineError)), errors.As(err, new(partitionCountError)):
			return err
		case err != nil:
			return fmt.Errorf("record %d of the input does not match --format: %w", read, err)
		}
		send(read, record)
	}
}

// printSummary prints the number of records written. The caller must hold r.mu.
func (r *deliveryReporter) printSummary() {
	switch {
	case r.n == 1:
		r.Notef("1 record written to %s, partition %d, offset %d",
			cli.Sanitize(r.topic.name), r.last.Partition, r.last.Offset)
	case r.n > 1:
		r.Notef("%d records written to %s", r.n, cli.Sanitize(r.topic.name))
	}
}

// unknownTopicRetries is the number of metadata retries, at ten per second, for a missing topic.
// Kafka reports a topic as unknown during auto-creation, which can take seconds.
const unknownTopicRetries = 60
