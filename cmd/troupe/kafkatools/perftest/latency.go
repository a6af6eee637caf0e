package perftest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
)

// latencyTest holds the state of kafka-e2e-latency.
type latencyTest struct {
	*javacompat.Client
	topic, acks                     string
	records, size, key              int64
	headers, headerKey, headerValue int64
}

// receiveTimeout is the maximum time to wait for a produced record.
const receiveTimeout = time.Minute

// NewLatencyCommand returns the kafka-e2e-latency command.
func NewLatencyCommand(j *javacompat.Client) *cobra.Command {
	l := &latencyTest{Client: j}
	c := &cobra.Command{
		Use: "kafka-e2e-latency", Short: "Measure end-to-end latency (compatible with kafka-e2e-latency.sh)",
		Long: `Produce and consume one record at a time. Use a topic with no other producers.

As in Kafka, a missing topic is created with one replica. Create it first to measure replication.
The pre-4.2 syntax is also supported: SERVERS TOPIC RECORDS ACKS SIZE [FILE].`,
		Example: "  troupe kafka-e2e-latency --topic probe --num-records 10000 --producer-acks all --record-size 100",
		Args:    parseLegacyArgs, RunE: func(c *cobra.Command, _ []string) error { return l.run(c) },
	}
	f := c.Flags()
	f.StringVar(&l.topic, "topic", "", "topic to produce to and consume from")
	f.Int64Var(&l.records, "num-records", 0, "number of records to send")
	f.StringVar(&l.acks, "producer-acks", "", "required acknowledgements: 1 or all")
	f.Int64Var(&l.size, "record-size", 0, "value size in bytes")
	f.Int64Var(&l.key, "record-key-size", 0, "key size in bytes")
	f.Int64Var(&l.headers, "num-headers", 0, "number of headers per record")
	f.Int64Var(&l.headerKey, "record-header-key-size", 0, "header key size in bytes")
	f.Int64Var(&l.headerValue, "record-header-size", 0, "header value size in bytes, or -1 for null")
	return c
}

// parseLegacyArgs maps the pre-4.2 positional arguments to flags.
func parseLegacyArgs(c *cobra.Command, words []string) error {
	flags := []string{"bootstrap-server", "topic", "num-records", "producer-acks", "record-size", "command-config"}
	if n := len(words); n != 0 && n != len(flags)-1 && n != len(flags) {
		return cli.Usagef("unexpected argument %q", words[0])
	}
	for i, word := range words {
		if err := c.Flags().Set(flags[i], word); err != nil {
			return cli.UsageError(err)
		}
	}
	return nil
}

func (l *latencyTest) options(c *cobra.Command) (writer, reader []kgo.Opt, err error) {
	if l.topic == "" || l.acks != "1" && l.acks != "all" {
		return nil, nil, cli.Usagef("--topic is required, and --producer-acks must be 1 or all")
	}
	o, err := l.Options()
	if err := cmp.Or(err, checkFlagRange("num-records", l.records, 1, maxRecords),
		checkFlagRange("record-size", l.size, 0, javacompat.MaxBytes),
		checkFlagRange("record-key-size", l.key, 0, javacompat.MaxBytes),
		checkFlagRange("num-headers", l.headers, 0, 1000), checkFlagRange("record-header-key-size", l.headerKey, 0,
			1<<20), checkFlagRange("record-header-size", l.headerValue, -1, 1<<20)); err != nil {
		return nil, nil, err
	}
	o.Override("acks", l.acks, "--producer-acks")
	o.Override("linger.ms", "0", "the script")
	o.Override("fetch.max.wait.ms", "0", "the script")
	writer, reader = o.ProducerOpts(javacompat.MaxBytes), o.ConsumerOpts() // a batch has one record
	return writer, reader, o.Check(c.ErrOrStderr())
}

func (l *latencyTest) run(c *cobra.Command) error {
	writing, reading, err := l.options(c)
	if err != nil {
		return err
	}
	ctx := cli.SignalContext(c)
	writer, err := l.Connect(ctx, writing...)
	if err != nil {
		return err
	}
	defer writer.Close()
	reader, err := l.Connect(ctx, reading...)
	if err != nil {
		return err
	}
	defer reader.Close()
	if err := l.consumeFromEnd(ctx, c.OutOrStdout(),
		&cli.Session{Client: reader, Admin: adminclient.New(reader)}); err != nil {
		return cli.CommandError(err)
	}
	all := newLatencyHistogram(time.Now())
	for n := range l.records {
		elapsed, err := measureRoundTrip(ctx, writer, reader, l.newRecord(byte('A'+n%26)))
		if err != nil {
			return cli.Failf("%s: after %d records: %s", cli.Sanitize(l.topic), n, err)
		}
		if all.add(0, elapsed); n%1000 == 0 {
			fmt.Fprintf(c.OutOrStdout(), "%d\t%s\n", n,
				javacompat.FormatDouble(float64(elapsed)/float64(time.Millisecond)))
		}
	}
	fmt.Fprintf(c.OutOrStdout(), "Avg latency: %.4f ms\nPercentiles: 50th = %d, 99th = %d, 99.9th = %d\n",
		all.mean(), all.percentile(500), all.percentile(990), all.percentile(999))
	return nil
}

// consumeFromEnd creates the topic if necessary and assigns its partitions at their end offsets.
func (l *latencyTest) consumeFromEnd(ctx context.Context, out io.Writer, s *cli.Session) error {
	ctx, cancel := context.WithTimeout(ctx, receiveTimeout)
	defer cancel()
	topics, err := s.DescribeTopics(ctx, l.topic)
	if err = cmp.Or(err, topics[l.topic].Err); errors.Is(err, kerr.UnknownTopicOrPartition) {
		fmt.Fprintf(out, "Topic %q does not exist. Will create topic with 1 partition(s) and replication factor = 1\n",
			l.topic)
		if _, err = s.Admin.CreateTopic(ctx, 1, 1, nil, l.topic); err == nil {
			s.AwaitTopicLeaders(ctx, []string{l.topic})
		}
	}
	if err != nil {
		return err
	}
	b, err := s.Admin.ListBounds(ctx, false, l.topic)
	if err = cmp.Or(err, b.Ends.Error()); err == nil {
		s.Client.AddConsumePartitions(b.Ends.KOffsets())
	}
	return err
}

func (l *latencyTest) newRecord(letter byte) *kgo.Record {
	r := &kgo.Record{Topic: l.topic, Key: repeatByte(letter, l.key), Value: bytes.Repeat([]byte{letter}, int(l.size))}
	header := kgo.RecordHeader{Key: string(repeatByte(letter, l.headerKey))}
	if l.headerValue >= 0 {
		header.Value = bytes.Repeat([]byte{letter}, int(l.headerValue))
	}
	r.Headers = slices.Repeat([]kgo.RecordHeader{header}, int(l.headers))
	return r
}

// measureRoundTrip produces a record and returns the time until it is acknowledged and consumed.
func measureRoundTrip(ctx context.Context, writer, reader *kgo.Client, sent *kgo.Record) (time.Duration, error) {
	start := time.Now()
	if err := writer.ProduceSync(ctx, sent).FirstErr(); err != nil {
		return 0, errors.New(describeProduceError(err))
	}
	ctx, cancel := context.WithTimeout(ctx, receiveTimeout)
	defer cancel()
	var read []*kgo.Record
	for len(read) == 0 {
		fetched := reader.PollFetches(ctx)
		if err := fetched.Err(); errors.Is(err, context.DeadlineExceeded) {
			return 0, fmt.Errorf(
				"acknowledged record was not received within %v; diagnose the partition with `troupe explain stuck`",
				receiveTimeout)
		} else if err != nil {
			return 0, errors.New(cli.DescribeError(err, ""))
		}
		read = fetched.Records()
	}
	elapsed := time.Since(start)
	if len(read) > 1 || !recordsEqual(sent, read[0]) {
		return 0, errors.New("consumed record differs from the produced record: use a topic with no other producers")
	}
	return elapsed, nil
}

func recordsEqual(a, b *kgo.Record) bool {
	return a.Partition == b.Partition && a.Offset == b.Offset && bytes.Equal(a.Key, b.Key) &&
		bytes.Equal(a.Value, b.Value) &&
		slices.EqualFunc(a.Headers, b.Headers, func(a, b kgo.RecordHeader) bool {
			return a.Key == b.Key && bytes.Equal(a.Value, b.Value)
		})
}
