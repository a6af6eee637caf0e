package handler_test

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Byte offsets of batch header fields.
const (
	attributesAt = 21
	lastDeltaAt  = 23
	baseTimeAt   = 27
	countAt      = 57
)

// rawGzipBatch returns a batch with an arbitrary payload, whose header claims gzip compression and
// n records.
func rawGzipBatch(n int, payload []byte) batch.Batch {
	b := append(append(batch.Batch{}, batch.Build(newRecords(1))[:batch.HeaderBytes]...), payload...)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	b[attributesAt+1] = 1
	binary.BigEndian.PutUint32(b[lastDeltaAt:], uint32(n-1))
	binary.BigEndian.PutUint32(b[countAt:], uint32(n))
	b.SetCRC()
	return b
}

func gzipBytes(plain []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Write(plain)
	w.Close()
	return out.Bytes()
}

// A batch that consumers could not decode is rejected despite a valid checksum, and consumes no
// offsets.
func TestProduceValidatesCompressedBatches(t *testing.T) {
	c := newCluster(t, nil)
	three := batch.Build(newRecords(3)).Payload()
	bomb := batch.Build([]batch.Record{{Value: make([]byte, 41<<20)}}).Payload()
	for name, test := range map[string]struct {
		sent batch.Batch
		want *kerr.Error
	}{
		"invalid gzip":          {rawGzipBatch(1, []byte("no gzip")), kerr.InvalidRecord},
		"record count too low":  {rawGzipBatch(1, gzipBytes(three)), kerr.InvalidRecord},
		"record count too high": {rawGzipBatch(1<<31-1, gzipBytes(three)), kerr.InvalidRecord},
		"decompression bomb":    {rawGzipBatch(1, gzipBytes(bomb)), kerr.MessageTooLarge},
		"zeros":                 {rawGzipBatch(1, gzipBytes(make([]byte, 100))), kerr.InvalidRecord},
		"a control batch": {mutatedBatch(func(b batch.Batch) { b[attributesAt+1] = 0x20 }),
			kerr.InvalidRecord},
		"a transaction without an id": {mutatedBatch(func(b batch.Batch) {
			b[attributesAt+1] = 0x10
			b.SetProducer(7, 0, 0)
		}), kerr.TransactionalIDAuthorizationFailed},
		"LogAppendTime set by producer": {mutatedBatch(func(b batch.Batch) { b.SetAppendTime(5) }),
			kerr.InvalidTimestamp},
	} {
		if got := c.produce(9, -1, test.sent); kerr.TypedErrorForCode(got.ErrorCode) != test.want ||
			got.ErrorMessage == nil || len(got.ErrorRecords) > 0 {
			t.Errorf("%s: %v %+v, want %v", name, kerr.ErrorForCode(got.ErrorCode), got, test.want)
		}
	}
	old := must(batch.Build(newRecords(1)).Recompress(4))
	if got := c.produce(6, -1, old); got.ErrorCode != kerr.UnsupportedCompressionType.Code {
		t.Errorf("zstd in version 6: %v", kerr.ErrorForCode(got.ErrorCode))
	}
	for codec := range int8(5) {
		if got := c.produce(9, -1, must(batch.Build(newRecords(3)).Recompress(codec))); got.ErrorCode != 0 ||
			got.BaseOffset != 3*int64(codec) {
			t.Errorf("three good records in codec %d: %+v", codec, got)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func mutatedBatch(f func(batch.Batch)) batch.Batch {
	b := batch.Build(newRecords(1))
	f(b)
	b.SetCRC()
	return b
}

// The response lists only the invalid records, so that the client can resend the rest (KIP-467).
func TestProduceReportsRecordErrors(t *testing.T) {
	c := newCluster(t, map[string]string{"cleanup.policy": "compact", "message.timestamp.before.max.ms": "60000"})
	now := time.Now().UnixMilli()
	key := []byte("k")
	timely := batch.Record{Timestamp: now, Key: key}
	for name, test := range map[string]struct {
		records []batch.Record
		want    *kerr.Error
		bad     []int32
	}{
		"two null keys": {[]batch.Record{timely, {Timestamp: now}, timely, {Timestamp: now}},
			kerr.InvalidRecord, []int32{1, 3}},
		"timestamp one day old": {[]batch.Record{timely, timely, {Timestamp: now - 86_400_000, Key: key}},
			kerr.InvalidTimestamp, []int32{2}},
		"timestamp ten years ahead": {[]batch.Record{{Timestamp: now + 315_576_000_000, Key: key}, timely},
			kerr.InvalidTimestamp, []int32{0}},
		"missing timestamp is valid": {[]batch.Record{{Timestamp: -1, Key: key}}, nil, nil},
		"two faults in one record": {[]batch.Record{timely, {Timestamp: now - 86_400_000}}, kerr.InvalidRecord,
			[]int32{1}},
	} {
		for codec := range int8(5) {
			got := c.produce(9, -1, must(batch.Build(test.records).Recompress(codec)))
			if kerr.TypedErrorForCode(got.ErrorCode) != test.want || len(got.ErrorRecords) != len(test.bad) {
				t.Errorf("codec %d, %s: %+v", codec, name, got)
				continue
			}
			for i, r := range got.ErrorRecords {
				if r.RelativeOffset != test.bad[i] || r.ErrorMessage == nil || *r.ErrorMessage == "" {
					t.Errorf("codec %d, %s: %+v", codec, name, r)
				}
			}
		}
	}
	if got := c.produce(7, -1,
		batch.Build([]batch.Record{{Timestamp: now}})); got.ErrorCode != kerr.InvalidRecord.Code {
		t.Errorf("version 7: %+v", got)
	}
}

// The maximum timestamp is recomputed from the records, because timestamp lookups and retention
// depend on it.
func TestProduceRecomputesMaxTimestamp(t *testing.T) {
	c := newCluster(t, nil)
	now := time.Now().UnixMilli()
	for i, claimed := range []int64{-1, now + 315_576_000_000, 0} {
		b := batch.Build([]batch.Record{{Timestamp: now}, {Timestamp: now + 2}, {Timestamp: now + 1}})
		b.SetMaxTimestamp(claimed)
		if got := c.produce(9, -1, b); got.ErrorCode != 0 {
			t.Fatalf("%+v", got)
		}
		stored, _, ok := batch.Next(c.fetch(12, int64(3*i), 1<<20).RecordBatches)
		if _, err := batch.Check(stored); !ok || err != nil || stored.MaxTimestamp() != now+2 {
			t.Fatalf("header timestamp %d: got error %v and stored timestamp %d, want %d",
				claimed, err, stored.MaxTimestamp(), now+2)
		}
	}
	r, topic, partition :=
		kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	r.Version, r.ReplicaID = 7, -1
	partition.Timestamp, topic.Topic = now+2, c.topic
	topic.Partitions = append(topic.Partitions, partition)
	r.Topics = append(r.Topics, topic)
	if got := sendRequest[*kmsg.ListOffsetsResponse](c, r).Topics[0].Partitions[0]; got.Offset != 1 ||
		got.Timestamp != now+2 {
		t.Fatalf("%+v", got)
	}
}

// A timestamp lookup does not allocate memory for a record's headers.
func TestListOffsetsDoesNotDecodeHeaders(t *testing.T) {
	c := newCluster(t, map[string]string{"max.message.bytes": "10000000"})
	c.PauseFetchTopics(c.topic) // The client's consumer would decode the record in this process.
	const headers = 2_000_000
	now := time.Now().UnixMilli()
	body := binary.AppendVarint([]byte{0, 0, 0, 1, 1}, headers)
	body = append(body, bytes.Repeat([]byte{0, 1}, headers)...)
	b := rawGzipBatch(1, gzipBytes(append(binary.AppendVarint(nil, int64(len(body))), body...)))
	binary.BigEndian.PutUint64(b[baseTimeAt:], uint64(now))
	b.SetCRC()
	if got := c.produce(9, -1, b); got.ErrorCode != 0 {
		t.Fatalf("%+v", got)
	}
	r, topic, partition :=
		kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	r.Version, r.ReplicaID = 7, -1
	partition.Timestamp, topic.Topic = now, c.topic
	topic.Partitions = append(topic.Partitions, partition)
	r.Topics = append(r.Topics, topic)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if got := sendRequest[*kmsg.ListOffsetsResponse](c, r).Topics[0].Partitions[0]; got.Offset != 0 ||
		got.Timestamp != now {
		t.Fatalf("%+v", got)
	}
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 8<<20 {
		t.Fatalf("ListOffsets allocated %d MiB, want at most 8", allocated>>20)
	}
}

// A small compressed request can contain a huge number of invalid records, so the limit on record
// errors applies across all its batches.
func TestProduceLimitsRecordErrors(t *testing.T) {
	c := newCluster(t, map[string]string{"cleanup.policy": "compact"})
	bad := must(batch.Build(make([]batch.Record, 6000)).Recompress(1))
	if got := c.produce(9, -1, bad); len(got.ErrorRecords) != 6000 {
		t.Fatalf("got %d record errors, want 6000", len(got.ErrorRecords))
	}
	r, topic := kmsg.NewPtrProduceRequest(), kmsg.NewProduceRequestTopic()
	r.Version, r.Acks, r.TimeoutMillis, topic.Topic = 9, -1, hangTimeoutMillis, c.topic
	for range 100 {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Records: bad})
	}
	r.Topics = append(r.Topics, topic)
	reported := 0
	for _, p := range sendRequest[*kmsg.ProduceResponse](c, r).Topics[0].Partitions {
		if reported += len(p.ErrorRecords); p.ErrorCode != kerr.InvalidRecord.Code || p.ErrorMessage == nil {
			t.Fatalf("%v, %v", kerr.ErrorForCode(p.ErrorCode), p.ErrorMessage)
		}
	}
	if reported > 10_000 {
		t.Errorf("a %d-byte request returned %d record errors, want at most 10000", 100*len(bad), reported)
	}
}

// Retention would delete such a job without a delivery or a dead letter.
func TestProduceRejectsDelayBeyondRetention(t *testing.T) {
	const hour = 3_600_000
	now := time.Now().UnixMilli()
	job := func(timestamp, due int64) batch.Record {
		header := batch.Header{Key: batch.DeliveryTimeHeader, Value: strconv.AppendInt(nil, due, 10)}
		return batch.Record{Timestamp: timestamp, Key: []byte("k"), Headers: []batch.Header{{Key: "other"}, header}}
	}
	records := []batch.Record{
		job(now, now+3*hour), {Timestamp: now, Key: []byte("k")}, job(now, now+2*hour),
		job(now-2*hour, now+hour), job(now-9*hour, now-hour), job(-1, now+hour), job(-1, now+3*hour),
	}

	for _, test := range []struct {
		setting, value string
		want           []int32
	}{
		{"cleanup.policy", "delete", []int32{0, 3, 6}},
		{"message.timestamp.type", "LogAppendTime", []int32{0, 6}},
		{"cleanup.policy", "compact", nil},
		{"retention.ms", "-1", nil},
	} {
		configs := map[string]string{"retention.ms": strconv.Itoa(2 * hour)}
		configs[test.setting] = test.value
		c := newCluster(t, configs)

		for codec := range int8(5) {
			got := c.produce(9, -1, must(batch.Build(records).Recompress(codec)))
			var rejected []int32
			for _, r := range got.ErrorRecords {
				rejected = append(rejected, r.RelativeOffset)
			}
			if !slices.Equal(rejected, test.want) || (got.ErrorCode == 0) != (test.want == nil) {
				t.Errorf("%v, codec %d: got error %d for records %v, want %v",
					configs, codec, got.ErrorCode, rejected, test.want)
			}
		}
	}
}
