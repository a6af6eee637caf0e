package badger

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/badger/internal/vlog"
	"github.com/troupe-mq/troupe/storage/iosched"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Each transaction releases the values that it deletes or overwrites, and a goroutine frees their
// space (see package vlog). That goroutine never waits for the writer, which may be waiting for space.
const (
	reclaimInterval      = time.Second
	reclaimRetryInterval = 10 * time.Second
)

// reclaimState is the state of value log reclamation and of the background goroutines.
type reclaimState struct {
	pacer      iosched.FreePacer // shared with the extent files
	space      *vlog.Space
	superseded []vlog.Value // by the current transaction; owned by the writer

	relocations       chan task    // for the writer to queue; never full
	activeRelocations atomic.Int32 // at most maxRelocations

	// corruptAtOpen lists the replicas that may have lost keys. It is constant once the index is loaded.
	corruptAtOpen []storage.ReplicaID
	// releaseExtents, if set with corruptAtOpen, releases the unreferenced extents.
	releaseExtents func()

	mu      sync.Mutex
	closing bool
	cancel  context.CancelFunc // stops the reclaimer; nil until it starts
	wg      sync.WaitGroup
}

// openValueLogSpace must be called before the first transaction.
func (s *Store) openValueLogSpace() (err error) {
	// Badger keeps every file open, so relocation of half-empty files also starts when the files
	// use a quarter of the descriptor limit.
	maxFiles := maxValueLogFiles
	if limit := files.DescriptorLimit(); limit > 0 {
		maxFiles = min(maxFiles, limit/4)
	}

	s.reclaim.relocations = make(chan task, maxRelocations)
	s.reclaim.space, err = vlog.Open(vlog.Options{
		Dir:       s.options.Dir,
		FileBytes: s.options.ValueLogBytes,
		MaxFiles:  maxFiles,
		Version:   s.version,
		IO:        s.io,
		Pacer:     &s.reclaim.pacer,
		Remove: func(file uint32) error {
			return compat.RemoveValueLog(s.db, file, files.ValueLogPath(s.options.Dir, file))
		},
	})
	return err
}

// locateValue returns the value log entry of item, or the zero value if it has none.
func locateValue(item *badger.Item) vlog.Value {
	p, _ := compat.ValuePointerOf(item)
	return valueAt(p, item.Version())
}

func valueAt(p compat.ValuePointer, version uint64) vlog.Value {
	if p.File == 0 {
		return vlog.Value{}
	}
	return vlog.Value{File: p.File, Range: vlog.Range{From: p.Offset, To: p.Offset + p.Length}, Version: version}
}

// releaseOnCommit frees v if the current transaction commits, which must delete or overwrite its key.
func (s *Store) releaseOnCommit(v vlog.Value) {
	if v.File != 0 {
		s.reclaim.superseded = append(s.reclaim.superseded, v)
	}
}

// replaceValue sets a key whose previous value may be in the value log. A nil value deletes the key.
func (s *Store) replaceValue(txn *badger.Txn, key, value []byte) error {
	if item, err := txn.Get(key); err == nil {
		s.releaseOnCommit(locateValue(item))
	}
	if value == nil {
		return txn.Delete(key)
	}
	return s.setValue(txn, key, value)
}

// referencedRanges collects the value log ranges to which the index refers, by file number.
type referencedRanges map[uint32][]vlog.Range

func (r referencedRanges) add(v vlog.Value) {
	if v.File != 0 {
		r[v.File] = append(r[v.File], v.Range)
	}
}

// addMetadata adds the values of all keys except packs.
func (r referencedRanges) addMetadata(txn *badger.Txn) error {
	for kind := range 256 {
		if kind == 'L' {
			continue
		}

		err := scanKeys(txn, []byte{byte(kind)}, nil, func(item *badger.Item) bool {
			r.add(locateValue(item))
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// releaseUnreferencedValues releases the values and extents that died before Open. It fails while the index may
// lack keys, because such a value could be the only copy of a record (invariant 24).
func (s *Store) releaseUnreferencedValues() error {
	for _, r := range s.reclaim.corruptAtOpen {
		if !s.IsRemoved(r) {
			return fmt.Errorf("records deleted before the restart remain until corrupt replica %d is replaced or deleted", r)
		}
	}

	s.mu.RLock()
	hasReplicas := len(s.records)+len(s.removed) > 0
	s.mu.RUnlock()
	if !hasReplicas { // the entire index may be lost
		return nil
	}

	s.reclaim.space.ReleaseUnreferenced()
	if release := s.reclaim.releaseExtents; release != nil {
		release()
	}
	return nil
}

// startReclaimer frees value log space in the background until Close.
func (s *Store) startReclaimer() {
	ctx, cancel := context.WithCancel(context.Background())
	s.reclaim.cancel = cancel

	s.reclaim.goUnlessClosing(s.options.Fatal, func() {
		for delay := reclaimInterval; ; {
			select {
			case <-ctx.Done():
				return
			case <-time.After(delay):
			}

			delay = reclaimInterval
			err := s.freeValueLog(ctx, time.Now())
			if err != nil && ctx.Err() == nil {
				s.options.Logger.Warn("cannot free the space of deleted records", "error", err)
				delay = reclaimRetryInterval
			}
		}
	})
}

// freeValueLog performs the reclamation that is due at the given time.
func (s *Store) freeValueLog(ctx context.Context, now time.Time) error {
	if err := cmp.Or(s.awaitIndex(ctx), s.checkWritable()); err != nil {
		return err
	}

	_ = s.releaseUnreferencedValues() // Erase reports the error
	err := s.reclaim.space.Free(ctx, now, s.spaceLow.Load())
	s.requestRelocations(now)
	return err
}

// Reclaim implements storage.Reclaimer.
func (s *Store) Reclaim() (more bool, err error) {
	commitDue, more, err := s.PrepareReclaim()
	if commitDue {
		err = s.Write(nil)
	}
	return more && err == nil, err
}

// PrepareReclaim is like Reclaim, but commits nothing. If commitDue is true, the cleanup continues
// with the next transaction, which may be empty.
func (s *Store) PrepareReclaim() (commitDue, more bool, err error) {
	if err := s.acquireDB(); err != nil {
		return false, false, err
	}
	defer s.releaseDB()

	s.writer.Lock()
	defer s.writer.Unlock()

	s.startMaintenance()
	job := s.maintenance.job
	if job == nil {
		// Writes sync the floor only periodically, and on an idle store no further write may
		// follow.
		return false, false, s.floor.sync()
	}

	if !job.isDone() {
		select {
		case <-job.done:
		case <-time.After(jobWaitTimeout):
		}
		return false, true, nil
	}
	return true, true, nil
}

// goUnlessClosing runs f in a goroutine that stop waits for. It returns false after stop.
func (r *reclaimState) goUnlessClosing(fatal func(error), f func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closing {
		r.wg.Go(panics.Guard("store maintenance", fatal, f))
	}
	return !r.closing
}

// stop disables the reclaimer and maintenance jobs, and waits for those that are running.
func (r *reclaimState) stop() {
	r.mu.Lock()
	r.closing = true
	if r.cancel != nil {
		r.cancel()
	}
	r.mu.Unlock()
	r.wg.Wait()
}
