package world

import (
	"errors"
	"time"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Disk is a simulated disk that loses unsynced writes in a crash.
type Disk struct {
	Store        *memory.Store
	ID           string // see node.Env.DiskID
	Slow         bool
	Latency      time.Duration // added to every sync
	Hung         bool          // no sync completes
	ReadBytes    int64         // entry data that the node has read
	full         bool
	CrashOnWrite bool              // cut the power during the next write
	CrashMode    CrashMode         // applies to that power failure
	files        map[string][]byte // outside the store, by name
}

// NewDisk returns an empty disk.
func NewDisk() *Disk {
	d := &Disk{Store: memory.New(), files: make(map[string][]byte)}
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

// simFile is a file on a machine's current disk.
type simFile struct {
	machine *Machine
	name    string
}

// Read implements node.File.
func (f simFile) Read() ([]byte, error) { return f.machine.Disk.files[f.name], nil }

// Write implements node.File.
func (f simFile) Write(data []byte) error {
	if f.machine.Disk.full && data != nil {
		return errFull
	}
	f.machine.Disk.files[f.name] = data
	return nil
}

// simWriter is an event-driven group commit writer. It uses the production scheduling and merge
// logic. Each lane has its own sync latency, so the lanes complete in any order.
type simWriter struct {
	p             *Process
	disk          *Disk
	options       groupcommit.Options
	queue         groupcommit.Queue
	unsyncedBytes int64 // bytes of entry data that are not durable
	lanes         [groupcommit.Lanes]simLane
	closed        bool
}

// simLane is the group commit in flight in a lane. The zero value is idle.
type simLane struct {
	busy    bool
	start   Instant
	replica storage.ReplicaID // identifies the unsynced write; 0 if none exists
}

var _ node.GroupCommitWriter = (*simWriter)(nil)

// Write implements node.GroupCommitWriter.
func (s *simWriter) Write(w groupcommit.Write) { s.submit(w, s.queue.Push) }

func (s *simWriter) submit(w groupcommit.Write, push func(groupcommit.Write)) {
	if s.closed {
		return
	}

	s.unsyncedBytes += w.Append.DataBytes()
	s.queue.BulkBytes = s.p.world.BulkLaneBytes
	push(w)
	s.scheduleWrites()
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
func (s *simWriter) CommitElapsed() (elapsed time.Duration) {
	for _, lane := range s.lanes {
		if lane.busy {
			elapsed = max(elapsed, time.Duration(s.p.world.Now-lane.start))
		}
	}
	return elapsed
}

// Close implements node.GroupCommitWriter.
func (s *simWriter) Close() { s.closed = true }

func (s *simWriter) scheduleWrites() {
	for l := range groupcommit.Lanes {
		if !s.lanes[l].busy && s.queue.IsReady(l) {
			s.lanes[l] = simLane{busy: true, start: s.p.world.Now}
			s.p.After(s.p.world.RandDuration(50*time.Microsecond), func() { s.writeGroup(l) })
		}
	}
}

// writeGroup writes the next group of a lane. Its data is readable immediately but not durable until
// completeGroup.
func (s *simWriter) writeGroup(l groupcommit.Lane) {
	group := s.queue.NextGroup(l, s.options.GroupLimit(l))
	if len(group) == 0 { // the writes have moved to the other lane
		s.lanes[l] = simLane{}
		return
	}

	if appends := groupcommit.Merge(group); len(appends) > 0 {
		if err := s.disk.Store.Write(appends); err != nil {
			s.options.Fatal(err)
			return
		}
		s.lanes[l].replica = appends[0].State.Replica
		if other := s.lanes[1-l].replica; other != 0 && s.p.world.RandIntN(2) == 0 {
			s.disk.Store.Postpone(other) // a crash can preserve either write without the other
		}
	}

	sync := s.p.world.syncTime(s.disk)
	if l == groupcommit.BulkLane && s.p.world.BulkLaneBytes > 0 {
		sync += s.p.world.RandDuration(20 * time.Millisecond)
	}

	if s.disk.CrashOnWrite {
		s.p.After(s.p.world.RandDuration(sync), func() {
			if s.disk.CrashOnWrite { // cleared when the fault ends, after which nothing would restart the machine
				s.p.world.Crash(s.p.Machine, s.disk.CrashMode, "power failure during a write")
			}
		})
	}
	s.p.After(sync, func() { s.completeGroup(l, group) })
}

// completeGroup syncs the group and invokes its callbacks.
func (s *simWriter) completeGroup(l groupcommit.Lane, group []groupcommit.Write) {
	if s.disk.Hung {
		s.p.After(hungPollInterval, func() { s.completeGroup(l, group) })
		return
	}

	// The store syncs a prefix of its pending writes. Move the other lane's write to the end and
	// exclude it, because its own sync has not completed.
	durable := s.disk.Store.Pending()
	if other := s.lanes[1-l]; other.replica != 0 && s.disk.Store.Postpone(other.replica) {
		durable--
		if other.start < s.lanes[l].start {
			s.p.world.ReorderedCommits++
		}
	}
	s.disk.Store.Sync(durable)

	for _, w := range group {
		s.unsyncedBytes -= w.Append.DataBytes()
		if w.Done != nil {
			w.Done()
		}
	}

	s.queue.Complete(l, time.Duration(s.p.world.Now-s.lanes[l].start))
	s.lanes[l] = simLane{}
	s.scheduleWrites()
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
