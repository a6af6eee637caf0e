package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// batches: a log with records of a plain producer and of two transactions is shown as it was made.
func batches(s shell) {
	s.expects(expect{line: "topic create heads -p 1", out: "heads created"}, expect{line: "produce heads a --acks 1 -z none"})
	ctx := s.t.Context()
	writer := s.client(kgo.TransactionalID("heads"), kgo.DefaultProduceTopic("heads"), kgo.ProducerBatchCompression(kgo.GzipCompression()), kgo.ManualFlushing(),
		kgo.TransactionTimeout(10*time.Minute))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		if err := writer.BeginTransaction(); err != nil {
			s.t.Fatal(err)
		}
		for range 2 {
			writer.Produce(ctx, kgo.SliceRecord(bytes.Repeat([]byte("x"), 1000)), nil)
		}
		if err := writer.Flush(ctx); err != nil {
			s.t.Fatal(err)
		}
		if err := writer.EndTransaction(ctx, end); err != nil {
			s.t.Fatal(err)
		}
	}
	id, _, _ := writer.ProducerID(ctx)
	got := s.awaits(expect{line: "topic batches heads --format json", out: `"abort"`})
	var rows []struct {
		Offset, Records, Bytes int
		Kind, Codec            string
		Producer               *int64
		Intact                 bool
	}
	if err := json.Unmarshal([]byte(got.out), &rows); err != nil {
		s.t.Fatal(err)
	}
	var told []string
	for _, r := range rows {
		told = append(told, fmt.Sprint(r.Offset, r.Records, " ", r.Kind, " ", r.Codec, " ", r.Producer != nil && *r.Producer == id, r.Intact))
	}
	const want = "0 1 records none false true; 1 2 transactional gzip true true; 3 1 commit none true true; 4 2 transactional gzip true true; 6 1 abort none true true"
	if strings.Join(told, "; ") != want || rows[0].Bytes != 69 {
		s.t.Errorf("%s\nwant %s", got.out, want)
	}
	s.expects(
		expect{line: "topic batches heads --offset 2 --num 1", out: "CODEC BYTES CRC INTACT 0 1 2 2 transactional", err: "there are more, from offset 3 of partition 0"},
		expect{line: "topic batches heads --offset 3:3 --format json", out: "[]"},
		expect{line: "topic batches heads --num 0", err: "--num is 1 to", code: 2},
		expect{line: "topic batches heads -p 1", err: "has no partition 1", code: 2},
		expect{line: "topic batches nowhere", err: "UNKNOWN_TOPIC_OR_PARTITION", code: 1},
	)
}

func TestADamagedBatchIsListed(t *testing.T) {
	s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(1), troupetest.Topic("heads", 1))}
	s.expects(expect{line: "produce heads a"})
	damaged := batch.Build([]batch.Record{{Value: []byte("value")}})
	damaged[len(damaged)-2]++
	s.cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		answer := r.ResponseKind().(*kmsg.FetchResponse)
		answer.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: damaged}}}}
		return answer, nil, true
	})
	s.expects(expect{line: "topic batches heads", out: fmt.Sprint(damaged.CRC(), " no"), err: "heads-0: the batch at offset 0 is not what its checksum says", code: 1})
}
