package replica

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// compactionEntryBytes is the target size of the entries written by log compaction.
const compactionEntryBytes = 1 << 20

// Compactor runs the log compactions scheduled by a Maintain request. It runs outside the replica
// actor and submits one entry at a time.
//
// A compaction can read the entire log, which would stall the partition's writes if the actor did
// it. The Compactor therefore reads an immutable View. It scans the log to find the records to
// drop, checks that the rest fits on disk, and reads the log again to write the retained records.
// That output is proposed as Raft entries, so followers do not compact and all replicas store the
// same bytes.
type Compactor struct {
	Runtime actors.Runtime
	Stop    <-chan struct{}    // aborts the compaction and discards its progress
	Limiter *ratelimit.Limiter // limits I/O throughput; nil means unlimited
	// AppendSlot, if set, is held while an entry is in flight. Compactions that share it queue no
	// more data on the disks and links than a single compaction.
	AppendSlot actors.Semaphore
	// ShouldContinue, if set, is polled during compaction. It returns false to abort after a topic
	// policy change.
	ShouldContinue func() bool
	// SyncMetadata, if set, is called before each entry is appended, so that ShouldContinue sees
	// the current policy. An error aborts the compaction.
	SyncMetadata func() error
	// HasSpace, if set, reports whether the remaining output (an upper bound, in bytes) fits on
	// disk. It is called before the first write and, with started set, before each later entry.
	HasSpace func(remaining int64, started bool) bool
	// ScratchDir is the directory for keys that exceed the memory limit. If it is empty, all keys
	// remain in memory.
	ScratchDir string
	// HasScratchSpace, if set, reports whether a scratch file of the given size fits on disk.
	HasScratchSpace func(bytes int64) bool
}

// ErrCompactionAborted indicates that a log compaction did not finish. Its progress is discarded,
// and it restarts when next scheduled.
var ErrCompactionAborted = errors.New("replica: log compaction aborted")

// InsufficientSpaceError indicates that compaction wrote no output because disk space was
// insufficient.
type InsufficientSpaceError struct{ Bytes int64 } // Bytes is the required space

func (e *InsufficientSpaceError) Error() string {
	return fmt.Sprintf("insufficient disk space for %d bytes of compaction data", e.Bytes)
}

// Compact compacts the log of r, which must be the leader in task.Epoch. It returns the number of
// bytes read and retained. All errors wrap ErrCompactionAborted.
func (c *Compactor) Compact(r *Ref, task MaintenanceResult) (read, retained int64, err error) {
	v := r.View()
	if v.Epoch != task.Epoch || v.Role != Leader || v.HighWatermark < task.Compaction.Upto {
		return 0, 0, fmt.Errorf("%w: replica view does not match the planned leader epoch or end offset",
			ErrCompactionAborted)
	}

	job := &compactionRun{
		Compactor:  c,
		ref:        r,
		view:       v,
		epoch:      task.Epoch,
		compaction: partition.NewCompactor(task.Compaction, compactionEntryBytes),
	}
	if err := job.run(); err != nil {
		return job.read, job.retained, fmt.Errorf("%w: %w", ErrCompactionAborted, err)
	}
	return job.read, job.retained, nil
}

// compactionRun holds the state of one running log compaction.
type compactionRun struct {
	*Compactor
	ref             *Ref
	view            *View
	epoch           int32
	compaction      *partition.Compactor
	read, retained  int64
	maxOutputBytes  int64 // upper bound on the retained bytes
	readBeforeWrite int64 // bytes read before the write phase
}

func (r *compactionRun) run() error {
	if err := r.scan(); err != nil {
		return err
	}
	if err := r.checkSpace(); err != nil {
		return err
	}

	r.readBeforeWrite = r.read
	return r.compaction.Write(r.forEachBatch, r.appendEntry)
}

// scan finds the records to drop. It frees the scratch file before any output needs disk space.
func (r *compactionRun) scan() error {
	if r.ScratchDir != "" {
		scratch := &scratchFile{run: r}
		defer scratch.close()
		r.compaction.Scratch = scratch
	}
	return r.compaction.Scan(r.forEachBatch)
}

// checkSpace verifies that the output fits on disk. It computes the output size only if the entire
// input would not fit.
func (r *compactionRun) checkSpace() error {
	r.maxOutputBytes = r.compaction.Bytes
	if r.HasSpace == nil || r.HasSpace(r.maxOutputBytes, false) {
		return nil
	}

	var err error
	r.maxOutputBytes, err = r.compaction.MeasureOutputBytes(r.forEachBatch)
	if err != nil {
		return err
	}
	if !r.HasSpace(r.maxOutputBytes, false) {
		return &InsufficientSpaceError{Bytes: r.maxOutputBytes}
	}
	return nil
}

// remainingBytes returns an upper bound on the unwritten output, capped by the unread input.
func (r *compactionRun) remainingBytes() int64 {
	unwritten := r.maxOutputBytes - r.retained
	unread := r.compaction.Bytes - (r.read - r.readBeforeWrite)
	return max(0, min(unwritten, unread))
}

// forEachBatch calls f, subject to the rate limit, for each batch that overlaps the offsets [from,
// to).
func (r *compactionRun) forEachBatch(from, to int64, f func(batch.Batch) error) error {
	return r.view.WithClass(iosched.Maintenance).ScanRange(from, to, func(b batch.Batch) error {
		if err := r.checkAborted(); err != nil {
			return err
		}

		r.read += int64(len(b))
		if r.Limiter != nil {
			if wait := r.Limiter.Reserve(r.Runtime.Now(), len(b)); wait > 0 {
				r.Runtime.Wait(wait, r.Stop)
			}
		}
		return f(b)
	})
}

var (
	errStopping       = errors.New("node is shutting down")
	errLeadershipLost = errors.New("replica is no longer the leader")
	errPolicyChanged  = errors.New("the compaction policy of the topic changed")
	errLowDiskSpace   = errors.New("a replica is running out of disk space")
)

// checkAborted returns an error if the compaction must stop.
func (r *compactionRun) checkAborted() error {
	select {
	case <-r.Stop:
		return errStopping
	default:
	}

	if v := r.ref.View(); v.Epoch != r.epoch || v.Role != Leader {
		return errLeadershipLost
	}
	if r.ShouldContinue != nil && !r.ShouldContinue() {
		return errPolicyChanged
	}
	return nil
}

// appendEntry proposes a compaction entry and waits until it is applied.
func (r *compactionRun) appendEntry(entry []byte) error {
	// The wait comes first, because it would make the following checks stale.
	if r.AppendSlot != nil {
		if r.Runtime.Wait(actors.Forever, r.AppendSlot, r.Stop) != 0 {
			return errStopping
		}
		defer r.AppendSlot.Release()
	}

	if r.SyncMetadata != nil {
		if err := r.SyncMetadata(); err != nil {
			return err
		}
	}

	if err := r.checkAborted(); err != nil {
		return err
	}
	if r.retained > 0 && r.HasSpace != nil && !r.HasSpace(r.remainingBytes(), true) {
		return errLowDiskSpace
	}

	var appendErr *protocol.Error
	done := make(chan struct{})
	r.ref.send(&AppendCompacted{Entry: entry, Epoch: r.epoch, Done: func(err *protocol.Error) {
		appendErr = err
		close(done)
	}})
	if r.Runtime.Wait(actors.Forever, done, r.Stop) != 0 {
		return errStopping
	}

	if appendErr != nil {
		return appendErr
	}

	r.retained += int64(len(entry))
	return nil
}
