package logmgr

import (
	"math"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/partition"
)

// storedOffsets returns the base offsets of all batches in the stored log, readable or not.
func (l *testLeader) storedOffsets() (offsets []int64) {
	l.t.Helper()
	states, err := l.store.Replicas()
	if err != nil {
		l.t.Fatal(err)
	}
	s := states[0]
	entries, err := l.store.Entries(s.Replica, s.Start.Index+1, s.Last.Index+1, math.MaxInt32)
	if err != nil {
		l.t.Fatal(err)
	}
	for _, e := range entries {
		data := raft.Payload(e)
		if h, _, _ := partition.ParseHeader(data); h.Kind == partition.KindRecords || h.Kind == partition.KindRetained {
			for b, rest, ok := batch.Next(partition.Payload(data)); ok; b, rest, ok = batch.Next(rest) {
				offsets = append(offsets, b.BaseOffset())
			}
		}
	}
	return offsets
}

func TestDeletedRecordsLeaveIdleLog(t *testing.T) {
	for _, tc := range []struct {
		name                         string
		compacted, uncompacted, size int     // record counts and value size
		want                         []int64 // offsets that remain after the trim
	}{
		{"active segment", 0, 6, 10, []int64{4, 5}},
		{"last entry", 0, 6, 10, []int64{5}},
		{"closed segment", 0, 6, 20_000, []int64{2, 3, 4, 5}},
		{"compacted log", 4, 0, 1 << 20, []int64{2, 3}},
		{"compacted prefix", 4, 1, 1 << 20, []int64{2, 3, 4}},
		{"end of the compacted prefix", 4, 2, 10, []int64{4, 5}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := newTestLeader(t, 256)
			c := testReplicas{l}.newWorker(1 << 30)
			c.nodeCtx.SetImage(testReplicas{l}.image("compact"))
			l.produce(tc.compacted, tc.compacted, tc.size)
			c.compactAll(1)
			l.produce(tc.uncompacted, 1, tc.size)
			released := c.releaseObsoleteEntries(nil)
			l.send(&replica.Trim{Offset: tc.want[0], Done: func(int64, *protocol.Error) {}})
			released = c.releaseObsoleteEntries(released)
			for range 20 {
				l.send(&replica.Tick{Ticks: 1})
			}
			if got := l.storedOffsets(); !slices.Equal(got, tc.want) {
				t.Errorf("got stored offsets %v, want %v", got, tc.want)
			}
			var read []int64
			if err := l.ref.View().ScanRange(tc.want[0], math.MaxInt64, func(b batch.Batch) error {
				read = append(read, b.BaseOffset())
				return nil
			}); err != nil || !slices.Equal(read, tc.want) {
				t.Errorf("read offsets %v with error %v, want %v", read, err, tc.want)
			}
			l.onSend = func(m any) { t.Errorf("sent %T to a replica without obsolete entries", m) }
			c.releaseObsoleteEntries(released)
		})
	}
}
