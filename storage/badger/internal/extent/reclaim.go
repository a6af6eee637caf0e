package extent

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/troupe-mq/troupe/storage/panics"
)

// A file without live extents is deleted immediately. Holes are punched in other files only while
// the dead bytes exceed MinDeadBytes plus 1/deadDivisor of the live bytes. A hole can cost a discard
// request to the device, and the delay allows adjacent extents or the whole file to expire.
const (
	MinDeadBytes = 32 << 20
	deadDivisor  = 8
)

// retryInterval is the delay after a failure to free space.
const retryInterval = 10 * time.Second

// StartReclaimer frees released space in the background until Close. While lowSpace returns true,
// no dead bytes are tolerated. A panic is passed to fatal.
func (d *Dir) StartReclaimer(log *slog.Logger, fatal func(error), lowSpace func() bool) {
	d.reclaimer.Go(panics.Guard("extent reclaimer", fatal, func() {
		var retry <-chan time.Time
		failed := make(map[uint32]bool) // files to skip until the retry
		for {
			select {
			case <-d.quit:
				return
			case <-d.wake:
			case <-retry:
				retry = nil
				clear(failed)
			}
			task, ok := d.nextTask(lowSpace(), failed)
			if !ok {
				continue
			}
			if err := d.runTask(task); err != nil {
				failed[task.number] = true
				if retry == nil {
					log.Warn("cannot free space in extent file; retrying", "error", err, "delay", retryInterval)
					retry = time.After(retryInterval)
				}
			}
			d.WakeReclaimer()
		}
	}))
}

// WakeReclaimer makes the reclaimer reevaluate lowSpace. It never blocks.
func (d *Dir) WakeReclaimer() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// Close stops the reclaimer and waits for it. It must be called at most once.
func (d *Dir) Close() {
	close(d.quit)
	d.reclaimer.Wait()
}

// reclaimTask deletes a file or punches holes in it. Dead blocks never become live, so a task
// remains valid without a lock.
type reclaimTask struct {
	number uint32
	dead   int64
	remove bool
	holes  blockSet
}

// nextTask selects a file to delete, or else the file with the most dead bytes.
func (d *Dir) nextTask(lowSpace bool, skip map[uint32]bool) (task reclaimTask, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for number, f := range d.candidates {
		switch {
		case skip[number]:
		case len(f.live) == 0 && !f.active && number != d.newest:
			return reclaimTask{number: number, dead: f.dead, remove: true}, true
		case f.dead > task.dead:
			task = reclaimTask{number: number, dead: f.dead}
		}
	}
	if task.dead == 0 || !lowSpace && d.usage.Dead <= MinDeadBytes+d.usage.Live/deadDivisor {
		return task, false
	}
	f := d.files[task.number]
	task.holes = f.live.complement(blocksFor(f.size))
	return task, true
}

// runTask does not sync. If a power loss reverts it, ReleaseUnreferenced finds the space again.
func (d *Dir) runTask(task reclaimTask) (err error) {
	if task.remove {
		err = os.Remove(d.filePath(task.number))
	} else {
		err = d.punchHoles(task)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.files[task.number]
	f.dead -= task.dead
	d.usage.Dead -= task.dead
	d.usage.Reclaimed += task.dead
	if task.remove {
		delete(d.files, task.number)
	}
	if task.remove || f.dead == 0 && len(f.live) > 0 {
		delete(d.candidates, task.number)
	}
	return nil
}

func (d *Dir) punchHoles(task reclaimTask) error {
	f, err := os.OpenFile(d.filePath(task.number), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	for _, hole := range task.holes {
		select {
		case <-d.quit:
			return nil
		default:
		}
		if err := punchHole(f, hole); err != nil {
			return &fs.PathError{Op: "punch hole in", Path: f.Name(), Err: err}
		}
	}
	return nil
}
