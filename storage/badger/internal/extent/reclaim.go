package extent

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/iosched"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Space is freed only while the dead bytes exceed MinDeadBytes plus 1/deadDivisor of the live
// bytes. The delay allows whole files to expire and be reused. An expired file that cannot be
// reused is deleted immediately.
const (
	MinDeadBytes = 32 << 20
	deadDivisor  = 4
)

func (d *Dir) maxDeadLocked() int64 { return MinDeadBytes + d.usage.Live/deadDivisor }

// retryInterval is the delay after a failure to free space.
const retryInterval = 10 * time.Second

// StartReclaimer frees released space in the background until Close. While lowSpace returns true,
// no dead bytes are tolerated. A panic is passed to fatal.
func (d *Dir) StartReclaimer(log *slog.Logger, fatal func(error), lowSpace func() bool) {
	ctx, cancel := context.WithCancel(context.Background())
	d.cancel = cancel

	d.reclaimer.Go(panics.Guard("extent reclaimer", fatal, func() {
		var retry <-chan time.Time
		failed := make(map[uint32]bool) // files to skip until the retry
		for {
			select {
			case <-ctx.Done():
				return
			case <-d.wake:
			case <-retry:
				retry = nil
				clear(failed)
			}

			number, err := d.reclaimNext(ctx, lowSpace(), failed)
			if number == 0 || ctx.Err() != nil {
				continue
			}

			if err != nil {
				failed[number] = true
				if retry == nil {
					log.Warn("cannot free space in extent file; retrying", "error", err, "delay", retryInterval)
					retry = time.After(retryInterval)
				}
			}
			d.WakeReclaimer()
		}
	}))
}

// reclaimNext runs one task and returns the number of its file, or 0 if no task is due.
func (d *Dir) reclaimNext(ctx context.Context, lowSpace bool, skip map[uint32]bool) (uint32, error) {
	d.taskMu.Lock()
	defer d.taskMu.Unlock()

	task, ok := d.nextTask(lowSpace, skip)
	if !ok {
		return 0, nil
	}
	return task.number, d.runTask(ctx, task)
}

// Erase durably frees all space that is not retained, except for that of Appender.ReleaseSpare. It
// must not run concurrently with Close.
func (d *Dir) Erase(ctx context.Context) (err error) {
	d.mu.Lock()
	numbers := slices.Collect(maps.Keys(d.files))
	d.mu.Unlock()
	if len(numbers) == 0 {
		return nil
	}

	for _, number := range numbers {
		if ctx.Err() == nil {
			err = cmp.Or(err, d.eraseFile(ctx, number))
		}
	}
	return cmp.Or(err, ctx.Err(), files.SyncDir(d.path))
}

func (d *Dir) eraseFile(ctx context.Context, number uint32) error {
	d.taskMu.Lock()
	defer d.taskMu.Unlock()

	var task reclaimTask
	d.mu.Lock()
	f := d.files[number]
	if f != nil && !f.erased {
		// Set erased before running the task, so that a concurrent Release can clear it. Setting it
		// afterwards would cover blocks that the task did not free.
		task = d.taskForLocked(number)
		f.erased = true
	}
	d.mu.Unlock()
	if len(task.holes) == 0 {
		return nil
	}

	task.sync = true
	err := d.runTask(ctx, task)

	d.mu.Lock()
	defer d.mu.Unlock()
	f.erased = f.erased && err == nil
	return err
}

// Drain makes the reclaimer free all dead bytes once, regardless of their amount.
func (d *Dir) Drain() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.draining = true
	d.WakeReclaimer()
}

// WakeReclaimer makes the reclaimer reevaluate lowSpace. It never blocks.
func (d *Dir) WakeReclaimer() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// Close stops the reclaimer and waits for it. It must not run concurrently with StartReclaimer.
func (d *Dir) Close() {
	if d.cancel != nil {
		d.cancel()
	}
	d.reclaimer.Wait()
}

// reclaimTask deletes a file or punches holes in it. The file is no longer reusable, so its dead
// blocks never become live, and the task remains valid without a lock.
type reclaimTask struct {
	number uint32
	dead   int64
	remove bool
	holes  blockSet
	sync   bool // make the holes durable
}

// isDeletableLocked reports whether a file is no longer needed.
func (d *Dir) isDeletableLocked(number uint32) bool {
	f := d.files[number]
	return len(f.live) == 0 && !f.active && number != d.newest
}

// taskForLocked returns the task that frees all dead blocks of a file.
func (d *Dir) taskForLocked(number uint32) reclaimTask {
	f := d.files[number]
	holes := f.live.complement(blocksFor(f.size))
	f.reusable = f.reusable && len(holes) == 0
	return reclaimTask{number: number, dead: f.dead, remove: d.isDeletableLocked(number), holes: holes}
}

// nextTask selects a file to delete, or else the file with the most dead bytes.
func (d *Dir) nextTask(lowSpace bool, skip map[uint32]bool) (task reclaimTask, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for number, f := range d.candidates {
		switch {
		case skip[number]:
			// The file's last task failed, and it waits for the retry.
		case d.isDeletableLocked(number) && !f.reusable:
			return d.taskForLocked(number), true
		case f.dead > task.dead:
			task = reclaimTask{number: number, dead: f.dead}
		}
	}

	d.draining = d.draining && task.dead > 0
	tolerated := !lowSpace && !d.draining && d.usage.Dead <= d.maxDeadLocked()
	if task.dead == 0 || tolerated {
		return task, false
	}
	return d.taskForLocked(task.number), true
}

// runTask normally does not sync. If a power loss reverts it, ReleaseUnreferenced finds the space
// again.
func (d *Dir) runTask(ctx context.Context, task reclaimTask) (err error) {
	if task.remove {
		// Deletion would free all blocks in one step. It frees any that remain after an error.
		_ = d.punchHoles(ctx, reclaimTask{number: task.number, holes: task.holes})
		err = d.IO.Do(iosched.Maintenance, blockBytes, func() error { return os.Remove(d.filePath(task.number)) })
	} else {
		err = d.punchHoles(ctx, task)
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
	onlyLiveBlocks := f.dead == 0 && len(f.live) > 0
	if task.remove || onlyLiveBlocks {
		delete(d.candidates, task.number)
	}
	return nil
}

func (d *Dir) punchHoles(ctx context.Context, task reclaimTask) error {
	f, err := os.OpenFile(d.filePath(task.number), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	punch := func(offset, n int64) error {
		return d.IO.Do(iosched.Maintenance, blockBytes, func() error { return files.PunchHole(f, offset, n) })
	}
	for _, hole := range task.holes {
		if err := d.Pacer.Free(ctx, int64(hole.from)*blockBytes, int64(hole.to)*blockBytes, punch); err != nil {
			return &fs.PathError{Op: "punch hole in", Path: f.Name(), Err: err}
		}
	}

	if task.sync {
		return d.IO.Do(iosched.Maintenance, blockBytes, f.Sync)
	}
	return nil
}
