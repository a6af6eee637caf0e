package status

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/storage"
)

// Trimmed records cannot be read, so they do not count as lag.
func TestLagExcludesTrimmedRecords(t *testing.T) {
	for _, test := range []struct{ start, end, committed, want int64 }{
		{0, 10, 4, 6}, {7, 10, 4, 3}, {10, 10, 4, 0}, {0, 10, 12, 0}, {0, 10, 10, 0},
	} {
		if got := (logEnd{Known: true, Start: test.start, End: test.end}).lag(test.committed); got != test.want {
			t.Errorf("%+v: %d", test, got)
		}
	}
}

// slowStore is a store and runtime in which each read consumes one millisecond of the current
// timeout.
type slowStore struct {
	storage.Store
	actors.Goroutines
	remaining time.Duration
	cancel    func()
}

func (s *slowStore) Timeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	s.remaining, s.cancel = d, cancel
	return ctx, cancel
}

func (s *slowStore) Entries(storage.ReplicaID, uint64, uint64, uint64) ([]*raftpb.Entry, error) {
	if s.remaining -= time.Millisecond; s.remaining <= 0 {
		s.cancel()
	}
	return nil, storage.ErrNotFound
}

// Reads must stop at the scrape timeout, or successive scrapes would accumulate.
func TestTimestampReadsStopAtTimeout(t *testing.T) {
	disk := &slowStore{}
	nodeCtx := nodectx.New(nodectx.Options{Runtime: disk, Log: slog.New(slog.DiscardHandler)})
	v := &replica.View{Role: replica.Leader, Log: logreader.Log{HighWatermark: 10}}
	v.SetSource(logreader.Source{Store: disk, Replica: 1, First: 1, Applied: 1, LastRecordsIndex: 1})
	positions := make([]logPosition, 2000)
	for i := range positions {
		positions[i] = logPosition{storage.RaftGroupID(i), 3}
	}
	var l timestampCache
	all := l.logEnds(nodeCtx, func(storage.RaftGroupID) *replica.View { return v }, positions)
	if disk.remaining < -10*time.Millisecond || disk.remaining > 0 {
		t.Errorf("reads ended %v after the deadline", -disk.remaining)
	}
	if last := all[len(all)-1]; !last.Known || last.lag(3) != 7 {
		t.Errorf("got %+v, want lag 7 without a disk read", last)
	}
	nodeCtx.Stop()
	if l.logEnds(nodeCtx, func(storage.RaftGroupID) *replica.View { return v },
		positions); disk.remaining < timestampReadTimeout {
		t.Errorf("stopping node read for %v, want 0", timestampReadTimeout-disk.remaining)
	}
}

func TestTimestampCacheEvictsOneEntry(t *testing.T) {
	var l timestampCache
	for i := range int64(maxCachedTimestamps + 5) {
		l.put(logPosition{1, i}, i)
		if _, ok := l.get(logPosition{1, i}); !ok || int64(len(l.timestamps)) != min(i+1, maxCachedTimestamps) {
			t.Fatalf("unexpected cache size %d after %d insertions", len(l.timestamps), i+1)
		}
	}
}
