//go:build clients

package clients

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// record is a produced or consumed record. Only consumed records have a partition and offset.
type record struct {
	partition  int32
	offset     int64
	key, value string
	codec      string // batch compression codec, if known
}

// makeRecords returns n numbered records. Values are compressible so that no client falls back to
// an uncompressed batch.
func makeRecords(codec string, n int) (records []record) {
	for i := range n {
		value := fmt.Sprintf("%s-%04d-%s", codec, i, strings.Repeat("abcd", 20))
		records = append(records, record{key: fmt.Sprintf("%s-key-%d", codec, i), value: value, codec: codec})
	}
	return records
}

// formatProducerInput formats records as tab-separated key-value lines.
func formatProducerInput(records []record) string {
	var b strings.Builder
	for _, r := range records {
		fmt.Fprintf(&b, "%s\t%s\n", r.key, r.value)
	}
	return b.String()
}

// checkTopicContents reads topic with franz-go and checks its records, order, offsets and
// compression against sent.
func checkTopicContents(t *testing.T, c *cluster.Cluster, topic string, sent []record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	cl := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var all int64
	for p := range int32(partitions) {
		all += c.EndOffset(topic, p)
	}
	var got []record
	for int64(len(got)) < all {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%s holds %d records, %d read: %v", topic, all, len(got), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			got = append(got, record{
				r.Partition, r.Offset, string(r.Key), string(r.Value), allCodecs[r.Attrs.CompressionType()],
			})
		})
	}
	checkRecords(t, "the log of "+topic, got, sent)
	codecs := map[string]string{}
	for _, r := range sent {
		codecs[r.key] = r.codec
	}
	for _, r := range got {
		if want := codecs[r.key]; r.codec != want {
			t.Fatalf("%s/%d: offset %d is compressed with %s, want %s", topic, r.partition, r.offset, r.codec, want)
		}
	}
}

// checkReceived checks that the group consumed exactly the sent records, that every member received
// records, and that no partition was shared.
func checkReceived(t *testing.T, members []*clientProcess, sent []record) {
	t.Helper()
	owner := map[int32]*clientProcess{}
	var all []record
	for _, m := range members {
		got := m.records()
		if len(got) == 0 {
			t.Errorf("a member received nothing: %s", m)
		}
		for _, r := range got {
			if o := owner[r.partition]; o != nil && o != m {
				t.Fatalf("both members received records of partition %d", r.partition)
			}
			owner[r.partition] = m
		}
		all = append(all, got...)
	}
	checkRecords(t, "records consumed by the group", all, sent)
}

// checkRecords checks that got contains each sent record once, in produce order within each
// partition and with consecutive offsets from 0.
func checkRecords(t *testing.T, label string, got, sent []record) {
	t.Helper()
	position := map[string]int{}
	for i, r := range sent {
		position[r.key+"\t"+r.value] = i
	}
	next, last := map[int32]int64{}, map[int32]int{}
	seen := make([]bool, len(sent))
	for _, r := range got {
		i, ok := position[r.key+"\t"+r.value]
		switch {
		case !ok:
			t.Fatalf("%s: %s was never sent", label, r)
		case seen[i]:
			t.Fatalf("%s: duplicate record %s", label, r)
		case r.offset != next[r.partition]:
			t.Fatalf("%s: %s, want offset %d", label, r, next[r.partition])
		case r.offset > 0 && i < last[r.partition]:
			t.Fatalf("%s: out of order: %s was sent before %s", label, r, sent[last[r.partition]])
		}
		seen[i], last[r.partition] = true, i
		next[r.partition]++
	}
	if i := slices.Index(seen, false); i >= 0 {
		t.Fatalf("%s: got %d records, want %d; first missing record: %s", label, len(got), len(sent), sent[i])
	}
	if len(next) != partitions {
		t.Errorf("%s: the records went to %d partitions, want %d", label, len(next), partitions)
	}
}

func (r record) String() string {
	return fmt.Sprintf("partition %d offset %d key %q value %.24q", r.partition, r.offset, r.key, r.value)
}
