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

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// testTopicBatches lists a log with a non-transactional batch, a committed transaction and an
// aborted transaction.
func testTopicBatches(s shell) {
	s.checkCommands(expect{line: "topic create heads -p 1", out: "heads created"},
		expect{line: "produce heads a --acks 1 -z none"})
	ctx := s.t.Context()
	writer := s.client(kgo.TransactionalID("heads"), kgo.DefaultProduceTopic("heads"),
		kgo.ProducerBatchCompression(kgo.GzipCompression()), kgo.ManualFlushing(),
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
	got := s.awaitOutput(expect{line: "topic batches heads --format json", out: `"abort"`})
	var rows []struct {
		Offset, Records, Bytes int
		Kind, Codec            string
		Producer               *int64
		Intact                 bool
	}
	if err := json.Unmarshal([]byte(got.out), &rows); err != nil {
		s.t.Fatal(err)
	}
	var summaries []string
	for _, r := range rows {
		summaries = append(summaries, fmt.Sprint(r.Offset, r.Records, " ", r.Kind, " ", r.Codec, " ",
			r.Producer != nil && *r.Producer == id, r.Intact))
	}
	const want = "0 1 records none false true; 1 2 transactional gzip true true; 3 1 commit none true true; 4 2 transactional gzip true true; 6 1 abort none true true"
	if strings.Join(summaries, "; ") != want || rows[0].Bytes != 69 {
		s.t.Errorf("%s\nwant %s", got.out, want)
	}
	s.checkCommands(
		expect{
			line: "topic batches heads --offset 2 --num 1",
			out:  "CODEC BYTES CRC INTACT 0 1 2 2 transactional",
			err:  "output truncated at offset 3 of partition 0",
		},
		expect{line: "topic batches heads --offset 3:3 --format json", out: "[]"},
		expect{line: "topic batches heads --num 0", err: "--num must be 1 to", code: 2},
		expect{line: "topic batches heads -p 1", err: "has no partition 1", code: 2},
		expect{line: "topic batches nowhere", err: "UNKNOWN_TOPIC_OR_PARTITION", code: 1},
	)
}

func TestTopicBatchesReportsCorruption(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("heads", 1))}
	s.checkCommands(expect{line: "produce heads a"})
	corrupt := batch.Build([]batch.Record{{Value: []byte("value")}})
	corrupt[len(corrupt)-2]++
	s.cluster.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		resp := r.ResponseKind().(*kmsg.FetchResponse)
		resp.Topics = []kmsg.FetchResponseTopic{{
			TopicID:    r.(*kmsg.FetchRequest).Topics[0].TopicID,
			Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: corrupt}},
		}}
		return resp, nil, true
	})
	s.checkCommands(expect{
		line: "topic batches heads",
		out:  fmt.Sprint(corrupt.CRC(), " no"),
		err:  "heads-0: checksum mismatch in the batch at offset 0",
		code: 1,
	})
}
