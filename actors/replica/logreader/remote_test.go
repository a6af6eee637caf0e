package logreader

import (
	"fmt"
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica/remotecache"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// newRemoteLog returns a log without local records. Each segment has two records, and a page lists
// all but the last segment. The stored batches have another log's epoch.
func newRemoteLog(t *testing.T, timestamps ...int64) (*Log, *objstore.Memory) {
	bucket, end := objstore.NewMemory(), int64(len(timestamps))
	put := func(object []byte, r remotelog.Ref) remotelog.Ref {
		r.Key = fmt.Sprintf("%d.%d", r.Start, r.Level)
		bucket.Put(t.Context(), r.Key, object)
		return r
	}

	var m remotelog.Manifest
	for start := int64(0); start < end; start += 2 {
		w := remotelog.NewBuilder(start, nil)
		for offset := start; offset < start+2; offset++ {
			b := batch.Build([]batch.Record{{Timestamp: timestamps[offset]}})
			b.SetBaseOffset(offset)
			b.SetLeaderEpoch(99)
			w.Add(b)
		}
		m = append(m, put(w.Finish(0, []remotelog.Aborted{{ProducerID: start, First: start + 1, Last: end}})))
	}
	m, _ = m.WithPage(put(remotelog.EncodePage(m[:len(m)-1])))

	return &Log{HighWatermark: end, LastStable: end, src: Source{
		Replica: 1, First: 1, MaxTimestamp: 1000, Epochs: []partition.Epoch{{Epoch: 3}},
		Remote: partition.RemoteState{Manifest: m, LocalStart: end},
		Cache: remotecache.New(remotecache.Options{
			Runtime: actors.Goroutines{}, Context: t.Context(), Go: func(f func()) bool { go f(); return true },
			Bucket: bucket, Logger: slog.New(slog.DiscardHandler), MaxBytes: 1 << 20,
			Limits: func() remotecache.Limits {
				return remotecache.Limits{Loads: 4, BytesPerSecond: math.MaxInt64, WaitTimeout: polltest.HangTimeout}
			},
		}),
	}}, bucket
}

func TestRemoteReadReturnsBatchesAndAborts(t *testing.T) {
	l, _ := newRemoteLog(t, 1, 2, 3, 4, 5, 6)
	limits := Limits{MaxBytes: 2, MinOne: true, Upto: 6}

	if _, err := l.Read(0, limits); !IsPending(err) {
		t.Fatalf("first read returned %v, want a pending error", err)
	}

	for offset := range int64(6) {
		l.ReadBlocking(offset, limits)
		chunks, aborted, err := l.ReadCommitted(offset, limits)
		if err != nil {
			t.Fatalf("offset %d: %v", offset, err)
		}
		if len(chunks) != 1 {
			t.Fatalf("offset %d: got %d chunks, want 1", offset, len(chunks))
		}
		if want := int(offset % 2); len(aborted) != want {
			t.Fatalf("offset %d: got aborted transactions %v, want %d", offset, aborted, want)
		}

		b := batch.Batch(chunks[0])
		if b.BaseOffset() != offset {
			t.Errorf("got base offset %d, want %d", b.BaseOffset(), offset)
		}
		if b.LeaderEpoch() != 3 {
			t.Errorf("offset %d: got leader epoch %d, want this log's epoch 3", offset, b.LeaderEpoch())
		}
		if !b.HasValidCRC() {
			t.Errorf("offset %d: the batch has an invalid CRC", offset)
		}
	}
}

func TestRemoteTimestampLookups(t *testing.T) {
	l, _ := newRemoteLog(t, 1000, 10, 50, 20, 70, 30, 70, 40)
	tests := []struct {
		name                string
		logStart, timestamp int64
		wantFirst, wantMax  int64 // offsets
	}{
		{name: "whole log", logStart: 0, timestamp: 60, wantFirst: 0, wantMax: 0},
		{name: "largest timestamp deleted", logStart: 1, timestamp: 5, wantFirst: 1, wantMax: 4},
		{name: "match in the next segment", logStart: 1, timestamp: 20, wantFirst: 2, wantMax: 4},
		{name: "earlier match deleted", logStart: 3, timestamp: 21, wantFirst: 4, wantMax: 4},
		{name: "first of two maxima deleted", logStart: 5, timestamp: 35, wantFirst: 6, wantMax: 6},
		{name: "last record", logStart: 7, timestamp: 0, wantFirst: 7, wantMax: 7},
	}

	for _, test := range tests {
		l.LogStart = test.logStart

		first, found, err := l.OffsetForTime(test.timestamp, nil)
		if err != nil {
			t.Errorf("%s: OffsetForTime: %v", test.name, err)
		}
		if !found {
			t.Errorf("%s: OffsetForTime found no record, want offset %d", test.name, test.wantFirst)
		}
		if first.Offset != test.wantFirst {
			t.Errorf("%s: OffsetForTime = %d, want %d", test.name, first.Offset, test.wantFirst)
		}

		largest, _, err := l.MaxTimestamp(nil)
		if err != nil {
			t.Errorf("%s: MaxTimestamp: %v", test.name, err)
		}
		if largest.Offset != test.wantMax {
			t.Errorf("%s: MaxTimestamp is at offset %d, want %d", test.name, largest.Offset, test.wantMax)
		}
	}
}

func TestRemoteFailuresAreRetriable(t *testing.T) {
	const segmentKey, pageKey = "0.0", "0.1"
	for _, key := range []string{segmentKey, pageKey} {
		l, bucket := newRemoteLog(t, 1, 2, 3, 4)
		bucket.Delete(t.Context(), key)

		_, readErr := l.ReadBlocking(0, Limits{MaxBytes: 1 << 20, Upto: 4})
		_, _, searchErr := l.OffsetForTime(0, nil)

		for operation, err := range map[string]error{"ReadBlocking": readErr, "OffsetForTime": searchErr} {
			if protocol.Code(err) != kerr.KafkaStorageError.Code {
				t.Errorf("%s without object %s: got %v, want KAFKA_STORAGE_ERROR", operation, key, err)
			}
		}
	}
}

func TestRemoteReadPrefetchesSmallSegmentsConcurrently(t *testing.T) {
	const segments = 30
	l, bucket := newRemoteLog(t, make([]int64, 2*segments)...)
	var loads []func()
	l.src.Cache = remotecache.New(remotecache.Options{
		Runtime: actors.Goroutines{}, Context: t.Context(), Bucket: bucket, MaxBytes: 1 << 20,
		Go:     func(load func()) bool { loads = append(loads, load); return true },
		Limits: func() remotecache.Limits { return remotecache.Limits{Loads: 10, BytesPerSecond: math.MaxInt64} },
	})

	roundTrips := 0
	for offset := int64(0); offset < l.HighWatermark; {
		_, err := l.Read(offset, Limits{MaxBytes: 1 << 20, Upto: l.HighWatermark})
		if err == nil {
			offset += 2
			continue
		}
		if !IsPending(err) {
			t.Fatalf("offset %d: got error %v, want a pending error", offset, err)
		}

		// One round trip completes all loads that have started.
		roundTrips++
		if roundTrips > segments/2 {
			t.Fatalf("got %d round trips by offset %d, want at most %d", roundTrips, offset, segments/2)
		}
		for _, load := range loads {
			load()
		}
		loads = nil
	}
}

// fixedClock is a runtime in which no time passes and no timer fires.
type fixedClock struct{ actors.Goroutines }

func (fixedClock) Now() time.Time                           { return time.Unix(1, 0) }
func (fixedClock) After(time.Duration, func()) actors.Timer { return nil }

// One consumer reads more partitions than the cache has blocks, in fractions of a block.
func TestSmallFetchesDownloadEachBlockOnce(t *testing.T) {
	const partitions, segments, batches = 40, 2, 16
	bucket, logs := objstore.NewMemory(), make([]*Log, partitions)
	var loads []func()
	cache := remotecache.New(remotecache.Options{
		Runtime: fixedClock{}, Context: t.Context(), Bucket: bucket, MaxBytes: 512 << 10,
		Go:     func(load func()) bool { loads = append(loads, load); return true },
		Limits: func() remotecache.Limits { return remotecache.Limits{Loads: 10, BytesPerSecond: math.MaxInt64} },
	})

	for i := range logs {
		var m remotelog.Manifest
		for range segments {
			w := remotelog.NewBuilder(m.End(), nil)
			for range batches {
				b := batch.Build([]batch.Record{{Value: make([]byte, 4000)}})
				b.SetBaseOffset(w.End())
				w.Add(b)
			}
			object, r := w.Finish(0, nil)
			r.Key = fmt.Sprint(i, "/", r.Start)
			bucket.Put(t.Context(), r.Key, object)
			m = append(m, r)
		}
		logs[i] = &Log{HighWatermark: m.End(), LastStable: m.End(), src: Source{
			Replica: 1, Remote: partition.RemoteState{Manifest: m, LocalStart: m.End()}, Cache: cache,
		}}
	}

	const objectParts = 2 * partitions * segments // indexes and blocks
	offsets, requests := make([]int64, partitions), 0
	for round := 0; slices.Min(offsets) < segments*batches; round++ {
		for i, l := range logs {
			chunks, _ := l.Read(offsets[i], Limits{MaxBytes: 5000, Upto: l.HighWatermark})
			ForEachBatch(chunks, func(b batch.Batch) { offsets[i] = b.NextOffset() })
		}
		for _, load := range loads {
			load()
		}
		requests += len(loads)
		loads = nil

		if requests > objectParts {
			t.Fatalf("got %d requests after %d rounds, want at most %d (one for each index and block)",
				requests, round, objectParts)
		}
		if round > 1000 {
			t.Fatalf("got offsets %v after %d rounds, want all at %d", offsets, round, segments*batches)
		}
	}
}
