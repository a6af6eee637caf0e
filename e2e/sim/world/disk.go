package world

import (
	"errors"
	"time"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Disk is a simulated disk that loses unsynced writes in a crash.
type Disk struct {
	Store        *memory.Store
	Slow         bool
	Latency      time.Duration // added to every sync
	Hung         bool          // no sync completes
	full         bool
	CrashOnWrite bool      // cut the power during the next write
	CrashMode    CrashMode // applies to that power failure
}

// NewDisk returns an empty disk.
func NewDisk() *Disk {
	d := &Disk{Store: memory.New()}
	d.Store.DelaySync()
	return d
}

// errFull is returned by writes to a full disk.
var errFull = errors.New("no space left on device")

func (d *Disk) SetFull(full bool) {
	d.full = full
	if full {
		d.Store.FailWrites(errFull)
	} else {
		d.Store.FailWrites(nil)
	}
}

// maxGroupBytes limits the size of a group commit, as in production.
const maxGroupBytes = 4 << 20

// simWriter is an event-driven group commit writer. It uses the production scheduling and merge
// logic, and simulates sync latency.
type simWriter struct {
	p             *Process
	disk          *Disk
	fatal         func(error)
	queue         groupcommit.Queue
	unsyncedBytes int64 // bytes of entry data that are not durable
	busy          bool
	commitStart   Instant // valid while busy
	closed        bool
}

var _ node.GroupCommitWriter = (*simWriter)(nil)

// Write implements node.GroupCommitWriter.
func (j *simWriter) Write(w groupcommit.Write) { j.submit(w, j.queue.Push) }

func (j *simWriter) submit(w groupcommit.Write, push func(groupcommit.Write)) {
	if j.closed {
		return
	}
	j.unsyncedBytes += w.Append.DataBytes()
	push(w)
	j.scheduleWrite()
}

// WriteAll implements node.GroupCommitWriter.
func (j *simWriter) WriteAll(all []groupcommit.Write) {
	for _, w := range all {
		j.submit(w, j.queue.PushOrdered)
	}
}

// UnwrittenBytes implements node.GroupCommitWriter.
func (j *simWriter) UnwrittenBytes() int64 { return j.unsyncedBytes }

// Queued implements node.GroupCommitWriter.
func (j *simWriter) Queued() (writes int, bytes int64) { return 0, 0 }

// CommitElapsed implements node.GroupCommitWriter.
func (j *simWriter) CommitElapsed() time.Duration {
	if !j.busy {
		return 0
	}
	return time.Duration(j.p.world.Now - j.commitStart)
}

// Close implements node.GroupCommitWriter.
func (j *simWriter) Close() { j.closed = true }

func (j *simWriter) scheduleWrite() {
	if j.busy {
		return
	}
	j.busy, j.commitStart = true, j.p.world.Now
	j.p.After(j.p.world.RandDuration(50*time.Microsecond), j.writeGroup)
}

// writeGroup writes the next group. Its data is readable immediately but not durable until
// completeGroup.
func (j *simWriter) writeGroup() {
	group := j.queue.NextGroup(maxGroupBytes)
	for _, appends := range groupcommit.Merge(group) {
		if err := j.disk.Store.Write(appends); err != nil {
			j.fatal(err)
			return
		}
	}
	sync := j.p.world.syncTime(j.disk)
	if j.disk.CrashOnWrite {
		j.p.After(j.p.world.RandDuration(sync), func() {
			if j.disk.CrashOnWrite { // cleared when the fault ends, after which nothing would restart the machine
				j.p.world.Crash(j.p.Machine, j.disk.CrashMode, "power failure during a write")
			}
		})
	}
	j.p.After(sync, func() { j.completeGroup(group) })
}

// completeGroup syncs the group and invokes its callbacks.
func (j *simWriter) completeGroup(group []groupcommit.Write) {
	if j.disk.Hung {
		j.p.After(hungPollInterval, func() { j.completeGroup(group) })
		return
	}
	j.disk.Store.Sync(j.disk.Store.Pending())
	for _, w := range group {
		j.unsyncedBytes -= w.Append.DataBytes()
		if w.Done != nil {
			w.Done()
		}
	}
	j.busy = false
	if j.queue.Len() > 0 {
		j.scheduleWrite()
	}
}

// hungPollInterval is the interval at which a blocked write checks whether its disk has resumed.
const hungPollInterval = 100 * time.Millisecond

// probeDisk blocks the calling task for one sync.
func (p *Process) probeDisk() {
	Runtime{p}.Wait(p.world.syncTime(p.Machine.Disk))
	for p.Machine.Disk.Hung {
		Runtime{p}.Wait(hungPollInterval)
	}
}
