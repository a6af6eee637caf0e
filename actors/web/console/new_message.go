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

// produceForm is the template data for producing a record.
type produceForm struct {
	Topic                          string
	Partitions                     []int32
	Partition, Key, Value, Headers string
	Null                           bool
}

func (c *Console) newMessagePage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	d, err := describePathTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}
	p := produceForm{
		d.Topic, d.Partitions.Numbers(), r.FormValue("partition"), r.FormValue("key"), r.FormValue("value"),
		r.FormValue("headers"), r.FormValue("null") != "",
	}
	slices.Sort(p.Partitions)
	return &pageData{Title: "Produce to " + d.Topic, Section: "topics", Body: p}, nil
}

func (c *Console) produceRecord(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}
	record := &kgo.Record{Topic: r.PathValue("topic"), Partition: anyPartition}
	if p := r.FormValue("partition"); p != "" {
		n, err := strconv.ParseUint(p, 10, 31)
		if err != nil {
			return "", badInput(strconv.Quote(p) + " is not a valid partition number")
		}
		record.Partition = int32(n)
	}
	if key := r.FormValue("key"); key != "" {
		record.Key = []byte(key)
	}
	if r.FormValue("null") == "" {
		// browsers submit line breaks as CRLF
		record.Value = bytes.ReplaceAll([]byte(r.FormValue("value")), []byte("\r\n"), []byte("\n"))
	}
	headers, err := parsePairs("headers", r.FormValue("headers"), ":")
	if err != nil {
		return "", err
	}
	for _, h := range headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	if err := client.Raw.ProduceSync(ctx, record).FirstErr(); err != nil {
		return "", err
	}
	return fmt.Sprintf("%stopics/%s/%d/%d", Path, url.PathEscape(record.Topic), record.Partition, record.Offset), nil
}

// anyPartition selects a record's partition by its key.
const anyPartition = -1

// newPartitioner uses a record's explicit partition, or otherwise hashes the key as the Java client
// does.
func newPartitioner() kgo.Partitioner {
	byKey := kgo.StickyKeyPartitioner(nil)
	return kgo.BasicConsistentPartitioner(func(topic string) func(*kgo.Record, int) int {
		topicPartitioner := byKey.ForTopic(topic)
		return func(r *kgo.Record, n int) int {
			if r.Partition != anyPartition {
				return int(r.Partition)
			}
			return topicPartitioner.Partition(r, n)
		}
	})
}
