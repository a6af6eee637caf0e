package groupcommit

import (
	"testing"
	"time"
)

// modeledDisk completes the commits of a Queue with the durations of a disk.
type modeledDisk struct {
	queue        Queue
	sync         time.Duration
	mibPerSecond int64
}

// commit returns the entry data of the next group of l.
func (d *modeledDisk) commit(l Lane) int64 {
	bytes := dataBytes(d.queue.NextGroup(l, 16<<20))
	d.queue.Complete(l, d.sync+time.Duration(bytes*int64(time.Second)/(d.mibPerSecond<<20)))
	return bytes
}

// saturate alternates small writes and bulk commits, and returns the MiB of the last commit.
func (d *modeledDisk) saturate(smallBytes int) (mib int64) {
	for range limitedCommits + 1 {
		for d.queue.Len() < 32 {
			d.queue.Push(sizedWrite(1, 1<<20))
		}
		d.queue.Push(sizedWrite(2, smallBytes))
		d.commit(SmallLane)
		mib = d.commit(BulkLane) >> 20
	}
	return mib
}

func TestBulkCommitsAreShortOnlyDuringSmallWrites(t *testing.T) {
	for name, c := range map[string]struct {
		disk    modeledDisk
		wantMiB int64
	}{
		"network volume": {modeledDisk{sync: time.Millisecond, mibPerSecond: 125}, 4},
		"fast disk":      {modeledDisk{sync: time.Millisecond, mibPerSecond: 2000}, 16},
		"low bandwidth":  {modeledDisk{sync: time.Millisecond, mibPerSecond: 10}, 2},
		"slow syncs":     {modeledDisk{sync: 50 * time.Millisecond, mibPerSecond: 125}, 16},
	} {
		if got := c.disk.saturate(100); got != c.wantMiB {
			t.Errorf("%s: got bulk commits of %d MiB during small writes, want %d", name, got, c.wantMiB)
		}
		if got := c.disk.saturate(0); got != 16 {
			t.Errorf("%s: got bulk commits of %d MiB after the small writes, want 16", name, got)
		}
	}
}
