package world

import (
	"errors"
	"time"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Disk is a machine's disk: what was written and not synced is lost in a crash.
type Disk struct {
	Store *memory.Store
	Slow  bool
	full  bool
	Tears bool // the machine loses its power in the middle of the next write
	Loss  Loss // and what becomes of that
}

// NewDisk makes an empty disk.
func NewDisk() *Disk {
	d := &Disk{Store: memory.New()}
	d.Store.DelaySync()
	return d
}

// errFull is what a full disk answers.
var errFull = errors.New("no space left on device")

func (d *Disk) Fill(full bool) {
	d.full = full
	if full {
		d.Store.FailWrites(errFull)
	} else {
		d.Store.FailWrites(nil)
	}
}

// groupBytes is how much is merged into one transaction, as in production.
const groupBytes = 4 << 20

// journaling is a journal without a goroutine: production's merging, a sync that takes time, and
// reports in order.
type journaling struct {
	p      *Process
	disk   *Disk
	fatal  func(error)
	queue  []groupcommit.Write
	waits  int64 // bytes of entry data that are not durable
	busy   bool
	closed bool
}

var _ node.GroupCommitWriter = (*journaling)(nil)

// Write implements node.Journal.
func (j *journaling) Write(w groupcommit.Write) {
	if j.closed {
		return
	}
	j.waits += w.Append.DataBytes()
	j.queue = append(j.queue, w)
	j.start()
}

// WriteAll implements node.Journal.
func (j *journaling) WriteAll(all []groupcommit.Write) {
	for _, w := range all {
		j.Write(w)
	}
}

// UnwrittenBytes implements node.Journal.
func (j *journaling) UnwrittenBytes() int64 { return j.waits }

// Queued implements node.Journal.
func (j *journaling) Queued() (writes int, bytes int64) { return 0, 0 }

// CommitElapsed implements node.Journal.
func (j *journaling) CommitElapsed() time.Duration { return 0 }

// Close implements node.Journal.
func (j *journaling) Close() { j.closed = true }

func (j *journaling) start() {
	if j.busy {
		return
	}
	j.busy = true
	j.p.After(j.p.world.UpTo(50*time.Microsecond), j.begin)
}

// begin writes a group; until it is synced it is there to be read and lost in a crash.
func (j *journaling) begin() {
	n := groupcommit.NextGroupSize(j.queue, groupBytes)
	group := j.queue[:n:n]
	j.queue = j.queue[n:]
	for _, appends := range groupcommit.Merge(group) {
		if err := j.disk.Store.Write(appends); err != nil {
			j.fatal(err)
			return
		}
	}
	sync := j.p.world.syncTime(j.disk)
	if j.disk.Tears {
		j.p.After(j.p.world.UpTo(sync), func() {
			if j.disk.Tears { // else the trouble is over, and nobody would start the machine again
				j.p.world.Crash(j.p.Machine, j.disk.Loss, "its power goes in the middle of a write")
			}
		})
	}
	j.p.After(sync, func() { j.end(group) })
}

// end makes the group durable and reports it.
func (j *journaling) end(group []groupcommit.Write) {
	j.disk.Store.Sync(j.disk.Store.Pending())
	for _, w := range group {
		j.waits -= w.Append.DataBytes()
		if w.Done != nil {
			w.Done()
		}
	}
	j.busy = false
	if len(j.queue) > 0 {
		j.start()
	}
}
