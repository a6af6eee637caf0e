package wal

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// Store is storage.Store: a Badger store behind a commit log.
type Store struct {
	below    *badger.Store // not embedded: whatever reads there does not see what lies ahead
	segments *segments     // nil if there is no log: everything goes to Badger
	fatal    func(error)

	writer   sync.Mutex // held by whoever writes; before mu
	closed   bool
	broken   error         // why nothing is written any more: nobody knows what is there of a write
	node     *storage.Node // the record as it was written last, nil before
	settling *settling     // the last one that began, nil before the first

	number atomic.Uint64 // of the newest write

	mu    sync.RWMutex
	fresh *layer // never nil
	older *layer // that is being written to Badger; nil if none is
	// cuts counts the writes that took entries away; odd while one is on its way to Badger that no
	// layer shows
	cuts uint64
}

// settling is a layer on its way to Badger.
type settling struct {
	done chan struct{} // closed at its end
	err  error         // of it; final
}

var (
	_ storage.Store             = (*Store)(nil)
	_ storage.Reclaimer         = (*Store)(nil)
	_ storage.FloorReporter     = (*Store)(nil)
	_ storage.TableChecker      = (*Store)(nil)
	_ storage.BallastRestorer   = (*Store)(nil)
	_ storage.QuarantineManager = (*Store)(nil)
	_ storage.AllocReader       = (*Store)(nil)
)

// Open opens the store in a directory as badger.Open does, with a log in front of it. What the log
// holds is in Badger when it returns. Where there is no space for the log it does without.
func Open(o badger.Options) (*Store, error) {
	found := &found{dir: o.Dir}
	o.WAL = found
	below, err := badger.Open(o)
	if err != nil {
		return nil, err
	}
	s := &Store{below: below, fresh: newLayer(), fatal: o.Fatal}
	s.number.Store(below.DurableVersion())
	if err := s.takeUp(found); err != nil {
		return nil, errors.Join(fmt.Errorf("storage/wal: take up what was written last: %w", err), below.Close())
	}
	if s.segments, err = openSegments(o.Dir, found.salt); err != nil {
		logger := o.Logger
		if logger == nil {
			logger = slog.New(slog.DiscardHandler)
		}
		logger.Warn("there is no commit log: small writes take longer until the node is started with more space", "dir", o.Dir, "error", err)
	}
	// that there is none may stay unsaid, where there is no space for that either
	if err := below.SetWALActive(s.segments != nil); err != nil && s.segments != nil {
		return nil, errors.Join(fmt.Errorf("storage/wal: note that there is a log: %w", err), s.segments.close(), below.Close())
	}
	return s, nil
}

// takeUp writes to Badger what was found in the log.
func (s *Store) takeUp(f *found) error {
	if s.below.LostWrites() || len(f.records) == 0 {
		return nil
	}
	settle := func() error { return s.through(nil, nil) }
	if err := s.replay(f, settle); err != nil || s.fresh.empty() {
		return err
	}
	return settle()
}

// Inspect opens the store in a directory to be looked at, as badger.Inspect does, with what the log
// ahead of it holds.
func Inspect(dir string) (*Store, error) {
	found := &found{dir: dir}
	below, err := badger.Inspect(dir, found)
	if err != nil {
		return nil, err
	}
	s := &Store{below: below, fresh: newLayer()}
	s.number.Store(below.DurableVersion())
	if !s.below.LostWrites() {
		err = s.replay(found, func() error { return nil }) // it stays in memory
	}
	if err != nil {
		return nil, errors.Join(err, below.Close())
	}
	return s, nil
}

// Write implements storage.Store.
func (s *Store) Write(appends []storage.Append) error { return s.write(write{appends: appends}) }

// WriteNode implements storage.Store. How far disks are changes every second, and goes to the log;
// whatever else changes is in Badger, and in the file beside it, at once.
func (s *Store) WriteNode(n storage.Node) error { return s.write(write{node: &n}) }

func (s *Store) write(w write) error {
	s.writer.Lock()
	defer s.writer.Unlock()
	if s.closed {
		return storage.ErrClosed
	}
	if err := errors.Join(s.broken, s.failed()); err != nil {
		return err
	}
	steps, small, err := s.decide(w)
	switch {
	case err != nil:
		return err
	case !small:
		err = s.through(w.appends, w.node)
	default:
		err = s.log(w, steps)
	}
	if err == nil && w.node != nil {
		s.node = w.node
	}
	return s.noted(err)
}

// noted keeps a failure that leaves open what was written: the next write would have the number of
// the one that failed, and of two with one number only one is found again.
func (s *Store) noted(err error) error {
	if err != nil && !errors.Is(err, storage.ErrInvalidAppend) && !errors.Is(err, storage.ErrRemoved) && !errors.Is(err, storage.ErrCorrupt) {
		s.broken = err
	}
	return err
}

// log writes to the log.
func (s *Store) log(w write, steps []step) error {
	body, err := w.encode(make([]byte, 0, w.cost().Bytes+int(w.dataBytes())))
	if err != nil {
		return err
	}
	if !s.segments.fits(body) {
		if err := s.turn(); err != nil {
			return err
		}
	}
	number := s.number.Load() + 1
	if err := s.segments.append(number, body); err != nil {
		return err
	}
	own, err := decode(body) // what is kept is what would be read
	if err != nil {
		return err
	}
	for i := range own.appends {
		own.appends[i].Cold = w.appends[i].Cold // which is not stored
	}
	if err := s.below.RaiseFloor(number); err != nil {
		return err
	}
	s.mu.Lock()
	if slices.ContainsFunc(steps, func(s step) bool { return s.cuts }) {
		s.cuts += 2
	}
	s.fresh.add(number, own, steps, blocks(headBytes+len(body)))
	s.mu.Unlock()
	s.number.Store(number)
	if s.shouldFlush() {
		return s.turn()
	}
	return nil
}

// turn has the fresh layer written to Badger while the log goes on in the other file.
func (s *Store) turn() error {
	if err := s.settled(); err != nil {
		return err
	}
	l, now := s.fresh, &settling{done: make(chan struct{})}
	s.mu.Lock()
	s.older, s.fresh = l, newLayer()
	s.mu.Unlock()
	s.segments.turn()
	s.settling = now
	go func() {
		defer close(now.done)
		if now.err = s.below.WriteAtVersion(l.number, l.appends(), l.node); now.err != nil {
			s.fatal(now.err)
			return
		}
		s.mu.Lock()
		s.older = nil
		s.mu.Unlock()
	}()
	return nil
}

// settled waits until no layer is on its way to Badger.
func (s *Store) settled() error {
	if s.settling == nil {
		return nil
	}
	<-s.settling.done
	return s.settling.err
}

// idle reports whether no layer is on its way to Badger.
func (s *Store) idle() bool {
	if s.settling == nil {
		return true
	}
	select {
	case <-s.settling.done:
		return true
	default:
		return false
	}
}

// failed returns why a layer did not get to Badger, if that is known.
func (s *Store) failed() error {
	if s.settling == nil || !s.idle() {
		return nil
	}
	return s.settling.err
}

// through writes to Badger, with all that lies ahead.
func (s *Store) through(appends []storage.Append, n *storage.Node) error {
	if err := s.settled(); err != nil {
		return err
	}
	l := s.fresh
	if !l.empty() && !l.cost.Plus(costOf(appends)).Fits() {
		if err := s.below.WriteAtVersion(l.number, l.appends(), l.node); err != nil {
			return err
		}
		s.renew()
		l = s.fresh
	}
	number := s.number.Load()
	if len(appends) > 0 || n != nil || l.empty() {
		number++
	}
	if n == nil {
		n = l.node
	}
	cut := s.cutting(appends)
	err := s.below.WriteAtVersion(number, append(l.appends(), appends...), n)
	if err == nil {
		s.number.Store(number)
		s.renew()
	}
	if cut {
		s.cutting(nil)
	}
	return err
}

// cutting notes, if there is need, that appends which take entries away are on their way to Badger,
// or with none that they are there.
func (s *Store) cutting(appends []storage.Append) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	cuts := s.cuts%2 == 1
	for i := range appends {
		cuts = cuts || cutsOff(s.heldNow(appends[i].State.Replica).State, &appends[i])
	}
	if cuts {
		s.cuts++
	}
	return cuts
}

// renew begins an empty layer: all that was in the last one is in Badger.
func (s *Store) renew() {
	s.mu.Lock()
	s.fresh = newLayer()
	s.mu.Unlock()
	if s.segments != nil {
		s.segments.turn()
	}
}

func costOf(appends []storage.Append) (c storage.Cost) {
	for i := range appends {
		c = c.Plus(appends[i].Cost())
	}
	return c
}

// Reclaim implements storage.Tidier.
func (s *Store) Reclaim() (more bool, err error) {
	s.writer.Lock()
	defer s.writer.Unlock()
	if s.closed {
		return false, storage.ErrClosed
	}
	if err := errors.Join(s.broken, s.settled()); err != nil {
		return false, err
	}
	if !s.fresh.empty() {
		if !s.fresh.trims && !s.below.NeedsReclaim() {
			return false, s.below.SyncFloor()
		}
		return true, s.noted(s.through(nil, nil))
	}
	more, err = s.below.Reclaim()
	s.number.Store(s.below.DurableVersion())
	return more, s.noted(err)
}

// DurableVersion implements storage.Store.
func (s *Store) DurableVersion() uint64 { return s.number.Load() }

// usageWait is how long Usage waits for Badger. It does so once for a disk that is stalled: who
// comes later finds a layer on its way, and does not wait.
const usageWait = time.Second

// Usage implements storage.Store. What lies ahead is written to Badger first, which weighs it,
// unless that takes long: whoever finds out what is wrong with a disk asks here, too. Then no more
// is missing than a log holds.
func (s *Store) Usage() storage.Usage {
	if now := s.weigh(); now != nil {
		t := time.NewTimer(usageWait)
		defer t.Stop()
		select {
		case <-now.done:
		case <-t.C:
		}
	}
	return s.below.Usage()
}

// weigh has what lies ahead written to Badger, if nothing is on its way to the disk.
func (s *Store) weigh() *settling {
	if !s.writer.TryLock() {
		return nil
	}
	defer s.writer.Unlock()
	if s.closed || s.segments == nil || s.fresh.empty() || !s.idle() || s.turn() != nil {
		return nil
	}
	return s.settling
}

// Close implements storage.Store.
func (s *Store) Close() error {
	s.writer.Lock()
	defer s.writer.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	err := errors.Join(s.broken, s.settled())
	if s.segments != nil {
		if err == nil && !s.fresh.empty() {
			err = s.through(nil, nil)
		}
		err = errors.Join(err, s.segments.close())
	}
	return errors.Join(err, s.below.Close())
}
