package source

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// cannedBroker responds to every request with body.
type cannedBroker struct {
	version int16
	body    []byte
}

func (b cannedBroker) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(b.version)
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(b.body)
}

var testPartition = Partition{Key: Key{"t", 0}, TopicID: metadata.TopicID{1}}

// storedBatch returns a batch with two records.
func storedBatch(offset int64) []byte {
	b := batch.Build(make([]batch.Record, 2))
	b.SetBaseOffset(offset)
	return b
}

func fetchResponse(version int16, records []byte) *kmsg.FetchResponse {
	p := kmsg.NewFetchResponseTopicPartition()
	p.HighWatermark, p.RecordBatches = 100, records
	p.AbortedTransactions = make([]kmsg.FetchResponseTopicPartitionAbortedTransaction, version%2)
	return &kmsg.FetchResponse{Version: version, Topics: []kmsg.FetchResponseTopic{
		{Topic: "t", TopicID: testPartition.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}},
	}}
}

func fetchAt5(version int16, body []byte) Fetched {
	return Fetch(context.Background(), cannedBroker{version, body}, []Position{{testPartition, 5}},
		FetchOptions{MaxBatchBytes: 1000})[0]
}

func TestFetchReturnsValidPrefix(t *testing.T) {
	good, corrupt, legacy := storedBatch(4), storedBatch(6), storedBatch(5)
	corrupt[len(corrupt)-1]++
	legacy[16] = 1
	for name, c := range map[string]struct{ records, want []byte }{
		"begins below the offset": {slices.Concat(storedBatch(0), good), good},
		"gap":                     {slices.Concat(good, storedBatch(50)), slices.Concat(good, storedBatch(50))},
		"cut off":                 {slices.Concat(good, storedBatch(6)[:65]), good},
		"corrupt second":          {slices.Concat(good, corrupt), good},
		"out of order":            {slices.Concat(good, storedBatch(0)), good},
		"corrupt first":           {corrupt, nil},
		"legacy":                  {legacy, nil},
		"incomplete":              {good[:65], nil},
		"no progress":             {storedBatch(0), nil},
		"oversized":               {batch.Build(make([]batch.Record, 500)), nil},
	} {
		for v := int16(protocol.MinCheckedFetchVersion); v <= protocol.MaxCheckedFetchVersion; v++ {
			f := fetchAt5(v, fetchResponse(v, c.records).AppendTo(nil))
			if !bytes.Equal(f.Batches, c.want) || errors.Is(f.Err, ErrUnusableBatch) != (c.want == nil) {
				t.Errorf("%s, version %d: got %d bytes and %v, want %d bytes", name, v, len(f.Batches), f.Err,
					len(c.want))
			}
		}
	}
}

func TestFetchOmitsBatchAboveHighWatermark(t *testing.T) {
	for _, c := range []struct {
		records         []byte
		watermark, next int64
		fails           bool
	}{
		{storedBatch(1 << 39), 100, 5, true},
		{slices.Concat(storedBatch(5), storedBatch(99)), 100, 7, false},
		{storedBatch(5), 5, 5, false},
	} {
		resp := fetchResponse(12, c.records)
		resp.Topics[0].Partitions[0].HighWatermark = c.watermark
		if f := fetchAt5(12, resp.AppendTo(nil)); f.Next != c.next || (f.Err != nil) != c.fails {
			t.Errorf("got next offset %d and %v, want %d and failure %t", f.Next, f.Err, c.next, c.fails)
		}
	}
}

func TestFetchRejectsInflatedResponse(t *testing.T) {
	resp := fetchResponse(12, nil)
	resp.Topics = append(resp.Topics, make([]kmsg.FetchResponseTopic, 1000)...)
	if f := fetchAt5(12, resp.AppendTo(nil)); !errors.Is(f.Err, protocol.ErrMalformed) {
		t.Errorf("got %v, want a malformed response", f.Err)
	}
}

func TestFetchRecognizesThrottling(t *testing.T) {
	resp := kmsg.FetchResponse{Version: 12, ThrottleMillis: 1}
	if f := fetchAt5(12, resp.AppendTo(nil)); f.Err != ErrThrottled {
		t.Errorf("got %v, want ErrThrottled", f.Err)
	}
}

func FuzzFetchResponse(f *testing.F) {
	for _, version := range []int16{7, 11, 12, 13} {
		f.Add(version, fetchResponse(version, storedBatch(5)).AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, version int16, body []byte) {
		for rest := fetchAt5(version, body).Batches; len(rest) > 0; {
			b, after, ok := batch.Next(rest)
			if rest = after; !ok || b.CheckStored() != nil {
				t.Fatal("returned an invalid batch")
			}
		}
	})
}

// In redpanda#29861, the offset -1 of a failed lookup became the start of the copy.
func TestListOffsetsRejectsNegativeOffset(t *testing.T) {
	resp := kmsg.ListOffsetsResponse{Version: 5, Topics: []kmsg.ListOffsetsResponseTopic{
		{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: -1}}},
	}}
	partitions := []Partition{testPartition, {Key: Key{"omitted", 0}}}
	got := ListOffsets(t.Context(), cannedBroker{5, resp.AppendTo(nil)}, partitions, LogStart)
	for _, p := range partitions {
		if got[p.Key].Err == nil {
			t.Errorf("%s: got %+v, want an error", p.Key, got[p.Key])
		}
	}
}

func TestLayoutRejectsInvalidPartitions(t *testing.T) {
	for _, index := range []int32{-1, 0, 1, 1 << 30} {
		l, _ := parseLayout(&kmsg.MetadataResponse{ClusterID: new("c"), Topics: []kmsg.MetadataResponseTopic{
			{}, {Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Partition: index}, {}}},
		}})
		if err := l.Topics["t"].Err; (err == nil) != (index == 1) {
			t.Errorf("partitions %d and 0: %v", index, err)
		}
	}
}

func TestSettingsAreFiltered(t *testing.T) {
	var r kmsg.DescribeConfigsResponseResource
	if parseSettings(r).Err == nil {
		t.Error("accepted a topic with unknown retention")
	}
	for name, value := range map[string]string{
		"cleanup.policy": "compact", "retention.ms": "-1", "max.message.bytes": "2000000000",
		"remote.storage.enable": "true", "min.insync.replicas": "4", "vendor.setting": "x", "flush.ms": "1",
		"troupe.registry.deletable": "true", "leader.replication.throttled.replicas": "*",
	} {
		r.Configs = append(r.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
	}
	if s := parseSettings(r); s.Err != nil || len(s.Skipped) != 5 || len(s.Tiering) != 1 ||
		!maps.Equal(s.Values, map[string]string{
			"cleanup.policy": "compact", "retention.ms": "-1", "retention.bytes": "-1",
			"max.message.bytes": strconv.Itoa(batch.MaxBytes),
		}) {
		t.Errorf("got %+v", s)
	}
}

func TestSelectorMatchesWholeNames(t *testing.T) {
	s, _ := NewSelector(metadata.MirrorOptions{Topics: "a|_.*", ExcludeTopics: "_x"})
	got := s.Topics(Layout{Topics: map[string]Topic{
		"a": {}, "ab": {}, "_x": {}, "_schemas": {}, "_internal": {Internal: true}, metadata.ConsumerOffsets: {},
	}})
	if !slices.Equal(got, []string{"_schemas", "a"}) || s.MatchesGroup("g") {
		t.Errorf("selected topics %v, group %t", got, s.MatchesGroup("g"))
	}
}

type panickingBroker struct{}

func (panickingBroker) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	panic("inconsistent")
}

func TestRemoteConvertsPanicToError(t *testing.T) {
	r := &networkRemote{leader: panickingBroker{}, log: slog.New(slog.DiscardHandler)}
	if r.Fetch(t.Context(), make([]Position, 2), FetchOptions{})[1].Err == nil ||
		r.ListOffsets(t.Context(), make([]Partition, 1), LogStart).Err() == nil {
		t.Error("a request succeeded despite a panic")
	}
}
