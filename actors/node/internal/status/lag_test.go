package status

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/storage"
)

// Records that were trimmed are no lag: nobody can read them any more.
func TestLagBeginsAtTheLogsStart(t *testing.T) {
	for _, test := range []struct{ start, end, committed, want int64 }{
		{0, 10, 4, 6}, {7, 10, 4, 3}, {10, 10, 4, 0}, {0, 10, 12, 0}, {0, 10, 10, 0},
	} {
		if got := (logEnd{Known: true, Start: test.start, End: test.end}).lag(test.committed); got != test.want {
			t.Errorf("%+v: %d", test, got)
		}
	}
}

// slow is a store whose reads take a millisecond each, by the clock of who waits for them.
type slow struct {
	storage.Store
	actors.Goroutines
	left time.Duration
	over func()
}

func (s *slow) Timeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	s.left, s.over = d, cancel
	return ctx, cancel
}

func (s *slow) Entries(storage.ReplicaID, uint64, uint64, uint64) ([]*raftpb.Entry, error) {
	if s.left -= time.Millisecond; s.left <= 0 {
		s.over()
	}
	return nil, storage.ErrNotFound
}

// Who scrapes waits for half a second. Nobody reads for him after that, or passes pile up.
func TestTimesAreReadForAsLongAsSomebodyWaits(t *testing.T) {
	disk := &slow{}
	nodeCtx := nodectx.New(nodectx.Options{Runtime: disk, Log: slog.New(slog.DiscardHandler)})
	v := &replica.View{Role: replica.Leader, Log: logreader.Log{HighWatermark: 10}}
	v.SetSource(logreader.Source{Store: disk, Replica: 1, First: 1, Applied: 1, LastRecordsIndex: 1})
	positions := make([]logPosition, 2000)
	for i := range positions {
		positions[i] = logPosition{storage.RaftGroupID(i), 3}
	}
	var l timestampCache
	all := l.logEnds(nodeCtx, func(storage.RaftGroupID) *replica.View { return v }, positions)
	if disk.left < -10*time.Millisecond || disk.left > 0 {
		t.Errorf("reading ended %v after it was due", -disk.left)
	}
	if last := all[len(all)-1]; !last.Known || last.lag(3) != 7 {
		t.Errorf("how many records there are takes no reading: %+v", last)
	}
	nodeCtx.Stop()
	if l.logEnds(nodeCtx, func(storage.RaftGroupID) *replica.View { return v }, positions); disk.left < timestampReadTimeout {
		t.Errorf("a node that stops reads for %v", timestampReadTimeout-disk.left)
	}
}

func TestAFullCacheOfTimesForgetsOne(t *testing.T) {
	var l timestampCache
	for i := range int64(maxCachedTimestamps + 5) {
		l.put(logPosition{1, i}, i)
		if _, ok := l.get(logPosition{1, i}); !ok || int64(len(l.timestamps)) != min(i+1, maxCachedTimestamps) {
			t.Fatalf("%d places are known after %d", len(l.timestamps), i+1)
		}
	}
}
