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

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools/javacompat"
	"github.com/troupe-mq/troupe/protocol/adminclient"
)

// latency is one run of kafka-e2e-latency.
type latency struct {
	*javacompat.Client
	topic, acks                     string
	records, size, key              int64
	headers, headerKey, headerValue int64
}

// arrival is how long a record is waited for.
const arrival = time.Minute

// Latency is kafka-e2e-latency.
func Latency(j *javacompat.Client) *cobra.Command {
	l := &latency{Client: j}
	c := &cobra.Command{
		Use: "kafka-e2e-latency", Short: "Kafka's script that measures how long a record takes from a producer to a consumer",
		Long: `Writes a record, reads it, and writes the next, in a topic that nobody else writes to. One that is not there is made with one replica,
as by Kafka's script: make it before to measure replication. Before Kafka 4.2 it was: SERVERS TOPIC RECORDS ACKS SIZE [FILE]; that works, too.`,
		Example: "  troupe kafka-e2e-latency --topic probe --num-records 10000 --producer-acks all --record-size 100",
		Args:    inOrder, RunE: func(c *cobra.Command, _ []string) error { return l.run(c) },
	}
	f := c.Flags()
	f.StringVar(&l.topic, "topic", "", "where to write")
	f.Int64Var(&l.records, "num-records", 0, "how many")
	f.StringVar(&l.acks, "producer-acks", "", "1 or all")
	f.Int64Var(&l.size, "record-size", 0, "bytes of a value")
	f.Int64Var(&l.key, "record-key-size", 0, "bytes of a key")
	f.Int64Var(&l.headers, "num-headers", 0, "how many headers a record has")
	f.Int64Var(&l.headerKey, "record-header-key-size", 0, "bytes of a header's key")
	f.Int64Var(&l.headerValue, "record-header-size", 0, "bytes of a header's value; -1: it has none")
	return c
}

// inOrder takes arguments for the flags that they have become.
func inOrder(c *cobra.Command, words []string) error {
	flags := []string{"bootstrap-server", "topic", "num-records", "producer-acks", "record-size", "command-config"}
	if n := len(words); n != 0 && n != len(flags)-1 && n != len(flags) {
		return cli.Usagef("%q belongs to no flag", words[0])
	}
	for i, word := range words {
		if err := c.Flags().Set(flags[i], word); err != nil {
			return cli.UsageError(err)
		}
	}
	return nil
}

func (l *latency) options(c *cobra.Command) (writer, reader []kgo.Opt, err error) {
	if l.topic == "" || l.acks != "1" && l.acks != "all" {
		return nil, nil, cli.Usagef("--topic is needed, and --producer-acks 1 or all")
	}
	o, err := l.Options()
	if err := cmp.Or(err, bounded("num-records", l.records, 1, mostRecords), bounded("record-size", l.size, 0, javacompat.MostBytes), bounded("record-key-size", l.key, 0, javacompat.MostBytes),
		bounded("num-headers", l.headers, 0, 1000), bounded("record-header-key-size", l.headerKey, 0, 1<<20), bounded("record-header-size", l.headerValue, -1, 1<<20)); err != nil {
		return nil, nil, err
	}
	o.Overrule("acks", l.acks, "--producer-acks")
	o.Overrule("linger.ms", "0", "the script")
	o.Overrule("fetch.max.wait.ms", "0", "the script")
	writer, reader = o.Producer(javacompat.MostBytes), o.Consumer() // a batch has one record
	return writer, reader, o.Check(c.ErrOrStderr())
}

func (l *latency) run(c *cobra.Command) error {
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
	if err := l.follow(ctx, c.OutOrStdout(), &cli.Session{Client: reader, Admin: adminclient.New(reader)}); err != nil {
		return cli.CommandError(err)
	}
	all := newLatencies(time.Now())
	for n := range l.records {
		took, err := trip(ctx, writer, reader, l.record(byte('A'+n%26)))
		if err != nil {
			return cli.Failf("%s: after %d records: %s", cli.Sanitize(l.topic), n, err)
		}
		if all.add(0, took); n%1000 == 0 {
			fmt.Fprintf(c.OutOrStdout(), "%d\t%s\n", n, javacompat.FormatDouble(float64(took)/float64(time.Millisecond)))
		}
	}
	fmt.Fprintf(c.OutOrStdout(), "Avg latency: %.4f ms\nPercentiles: 50th = %d, 99th = %d, 99.9th = %d\n", all.mean(), all.percentile(500), all.percentile(990), all.percentile(999))
	return nil
}

// follow has a client read what is written from now on, in a topic that is made if need be.
func (l *latency) follow(ctx context.Context, out io.Writer, s *cli.Session) error {
	ctx, cancel := context.WithTimeout(ctx, arrival)
	defer cancel()
	topics, err := s.DescribeTopics(ctx, l.topic)
	if err = cmp.Or(err, topics[l.topic].Err); errors.Is(err, kerr.UnknownTopicOrPartition) {
		fmt.Fprintf(out, "Topic %q does not exist. Will create topic with 1 partition(s) and replication factor = 1\n", l.topic)
		if _, err = s.Admin.CreateTopic(ctx, 1, 1, nil, l.topic); err == nil {
			s.AwaitTopicLeaders(ctx, []string{l.topic})
		}
	}
	if err != nil {
		return err
	}
	b, err := records.ListBounds(ctx, s, false, l.topic)
	if err = cmp.Or(err, b.Ends.Error()); err == nil {
		s.Client.AddConsumePartitions(b.Ends.KOffsets())
	}
	return err
}

func (l *latency) record(letter byte) *kgo.Record {
	r := &kgo.Record{Topic: l.topic, Key: filled(letter, l.key), Value: bytes.Repeat([]byte{letter}, int(l.size))}
	header := kgo.RecordHeader{Key: string(filled(letter, l.headerKey))}
	if l.headerValue >= 0 {
		header.Value = bytes.Repeat([]byte{letter}, int(l.headerValue))
	}
	r.Headers = slices.Repeat([]kgo.RecordHeader{header}, int(l.headers))
	return r
}

// trip is how long it takes until a record is acknowledged and read.
func trip(ctx context.Context, writer, reader *kgo.Client, sent *kgo.Record) (time.Duration, error) {
	start := time.Now()
	if err := writer.ProduceSync(ctx, sent).FirstErr(); err != nil {
		return 0, errors.New(inWords(err))
	}
	ctx, cancel := context.WithTimeout(ctx, arrival)
	defer cancel()
	var read []*kgo.Record
	for len(read) == 0 {
		fetched := reader.PollFetches(ctx)
		if err := fetched.Err(); errors.Is(err, context.DeadlineExceeded) {
			return 0, fmt.Errorf("the record was acknowledged, and did not come for %v (`troupe explain stuck` looks at a partition)", arrival)
		} else if err != nil {
			return 0, errors.New(cli.DescribeError(err, ""))
		}
		read = fetched.Records()
	}
	took := time.Since(start)
	if len(read) > 1 || !same(sent, read[0]) {
		return 0, errors.New("what was read is not what was written: take a topic that nobody else writes to")
	}
	return took, nil
}

func same(a, b *kgo.Record) bool {
	return a.Partition == b.Partition && a.Offset == b.Offset && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) &&
		slices.EqualFunc(a.Headers, b.Headers, func(a, b kgo.RecordHeader) bool { return a.Key == b.Key && bytes.Equal(a.Value, b.Value) })
}
