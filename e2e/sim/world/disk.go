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
	ID           string // see node.Env.DiskID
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
func (s *simWriter) Write(w groupcommit.Write) { s.submit(w, s.queue.Push) }

func (s *simWriter) submit(w groupcommit.Write, push func(groupcommit.Write)) {
	if s.closed {
		return
	}
	s.unsyncedBytes += w.Append.DataBytes()
	push(w)
	s.scheduleWrite()
}

// WriteAll implements node.GroupCommitWriter.
func (s *simWriter) WriteAll(all []groupcommit.Write) {
	for _, w := range all {
		s.submit(w, s.queue.PushOrdered)
	}
}

// UnwrittenBytes implements node.GroupCommitWriter.
func (s *simWriter) UnwrittenBytes() int64 { return s.unsyncedBytes }

// Queued implements node.GroupCommitWriter.
func (s *simWriter) Queued() (writes int, bytes int64) { return 0, 0 }

// CommitElapsed implements node.GroupCommitWriter.
func (s *simWriter) CommitElapsed() time.Duration {
	if !s.busy {
		return 0
	}
	return time.Duration(s.p.world.Now - s.commitStart)
}

// Close implements node.GroupCommitWriter.
func (s *simWriter) Close() { s.closed = true }

func (s *simWriter) scheduleWrite() {
	if s.busy {
		return
	}
	s.busy, s.commitStart = true, s.p.world.Now
	s.p.After(s.p.world.RandDuration(50*time.Microsecond), s.writeGroup)
}

// writeGroup writes the next group. Its data is readable immediately but not durable until
// completeGroup.
func (s *simWriter) writeGroup() {
	group := s.queue.NextGroup(maxGroupBytes)
	if appends := groupcommit.Merge(group); len(appends) > 0 {
		if err := s.disk.Store.Write(appends); err != nil {
			s.fatal(err)
			return
		}
	}
	sync := s.p.world.syncTime(s.disk)
	if s.disk.CrashOnWrite {
		s.p.After(s.p.world.RandDuration(sync), func() {
			if s.disk.CrashOnWrite { // cleared when the fault ends, after which nothing would restart the machine
				s.p.world.Crash(s.p.Machine, s.disk.CrashMode, "power failure during a write")
			}
		})
	}
	s.p.After(sync, func() { s.completeGroup(group) })
}

// completeGroup syncs the group and invokes its callbacks.
func (s *simWriter) completeGroup(group []groupcommit.Write) {
	if s.disk.Hung {
		s.p.After(hungPollInterval, func() { s.completeGroup(group) })
		return
	}
	s.disk.Store.Sync(s.disk.Store.Pending())
	for _, w := range group {
		s.unsyncedBytes -= w.Append.DataBytes()
		if w.Done != nil {
			w.Done()
		}
	}
	s.busy = false
	if s.queue.Len() > 0 {
		s.scheduleWrite()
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
