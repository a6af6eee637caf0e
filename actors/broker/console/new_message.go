package console

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
)

// newMessage is the form for a record.
type newMessage struct {
	Topic                          string
	Partitions                     []int32
	Partition, Key, Value, Headers string
	Null                           bool
}

func (c *Console) newMessagePage(ctx context.Context, r *http.Request) (*view, error) {
	ask, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	d, err := topicNamed(ctx, ask, r)
	if err != nil {
		return nil, err
	}
	p := newMessage{d.Topic, d.Partitions.Numbers(), r.FormValue("partition"), r.FormValue("key"), r.FormValue("value"), r.FormValue("headers"), r.FormValue("null") != ""}
	slices.Sort(p.Partitions)
	return &view{Title: "Write to " + d.Topic, Section: "topics", Body: p}, nil
}

func (c *Console) produce(ctx context.Context, r *http.Request) (string, error) {
	ask, err := c.ask(r)
	if err != nil {
		return "", err
	}
	record := &kgo.Record{Topic: r.PathValue("topic"), Partition: anyPartition}
	if p := r.FormValue("partition"); p != "" {
		n, err := strconv.ParseUint(p, 10, 31)
		if err != nil {
			return "", badInput(strconv.Quote(p) + " is no partition")
		}
		record.Partition = int32(n)
	}
	if key := r.FormValue("key"); key != "" {
		record.Key = []byte(key)
	}
	if r.FormValue("null") == "" {
		// forms end lines by two characters
		record.Value = bytes.ReplaceAll([]byte(r.FormValue("value")), []byte("\r\n"), []byte("\n"))
	}
	headers, err := pairsOf("headers", r.FormValue("headers"), ":")
	if err != nil {
		return "", err
	}
	for _, h := range headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	if err := ask.raw.ProduceSync(ctx, record).FirstErr(); err != nil {
		return "", err
	}
	return fmt.Sprintf("%stopics/%s/%d/%d", Path, url.PathEscape(record.Topic), record.Partition, record.Offset), nil
}

// anyPartition leaves a record's partition to its key.
const anyPartition = -1

// partitioner puts records where they say, else where Java's producers put their keys.
func partitioner() kgo.Partitioner {
	byKey := kgo.StickyKeyPartitioner(nil)
	return kgo.BasicConsistentPartitioner(func(topic string) func(*kgo.Record, int) int {
		of := byKey.ForTopic(topic)
		return func(r *kgo.Record, n int) int {
			if r.Partition != anyPartition {
				return int(r.Partition)
			}
			return of.Partition(r, n)
		}
	})
}
