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
		if err != nil || len(chunks) != 1 || len(aborted) != int(offset%2) {
			t.Fatalf("offset %d: %d chunks, aborted %v, error %v", offset, len(chunks), aborted, err)
		}
		if b := batch.Batch(chunks[0]); b.BaseOffset() != offset || b.LeaderEpoch() != 3 || !b.HasValidCRC() {
			t.Errorf("offset %d: got offset %d in epoch %d", offset, b.BaseOffset(), b.LeaderEpoch())
		}
	}
}

func TestRemoteTimestampLookups(t *testing.T) {
	l, _ := newRemoteLog(t, 1000, 10, 50, 20, 70, 30, 70, 40)
	for _, c := range []struct{ start, ms, first, largest int64 }{
		{0, 60, 0, 0}, {1, 5, 1, 4}, {1, 20, 2, 4}, {3, 21, 4, 4}, {5, 35, 6, 6}, {7, 0, 7, 7},
	} {
		l.LogStart = c.start
		first, found, err := l.OffsetForTime(c.ms, nil)
		largest, _, maxErr := l.MaxTimestamp(nil)
		if !found || err != nil || maxErr != nil || first.Offset != c.first || largest.Offset != c.largest {
			t.Errorf("%+v: OffsetForTime = %v, %v; MaxTimestamp = %v, %v", c, first, err, largest, maxErr)
		}
	}
}

func TestRemoteFailuresAreRetriable(t *testing.T) {
	for _, key := range []string{"0.0", "0.1"} {
		l, bucket := newRemoteLog(t, 1, 2, 3, 4)
		bucket.Delete(t.Context(), key)
		_, readErr := l.ReadBlocking(0, Limits{MaxBytes: 1 << 20, Upto: 4})
		_, _, searchErr := l.OffsetForTime(0, nil)
		for _, err := range []error{readErr, searchErr} {
			if protocol.Code(err) != kerr.KafkaStorageError.Code {
				t.Errorf("without object %s: error = %v, want KAFKA_STORAGE_ERROR", key, err)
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
		if roundTrips++; !IsPending(err) || roundTrips > segments/2 {
			t.Fatalf("offset %d after %d round trips: %v", offset, roundTrips, err)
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
		if requests, loads = requests+len(loads), nil; requests > objectParts || round > 1000 {
			t.Fatalf("%d requests for %d indexes and blocks after %d rounds", requests, objectParts, round)
		}
	}
}
