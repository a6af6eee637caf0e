package wal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/troupe-mq/troupe/storage/panics"
)

// A pass starts every deadline/passesPerDeadline, which leaves the rest of the deadline for the
// pass itself and for retries.
const (
	passesPerDeadline  = 2
	retriesPerDeadline = 16
)

// startEraser calls Erase periodically until Close. The schedule continues across restarts.
func (s *Store) startEraser(deadline time.Duration, log *slog.Logger) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	s.stopEraser = func() {
		cancel()
		<-done
	}

	interval := deadline / passesPerDeadline
	retryDelay := deadline / retriesPerDeadline

	// If the last pass is unknown or the clock has gone back, the age of the deletions is unknown,
	// so the first pass starts immediately.
	last := s.base.LastErasure()
	if s.DurableVersion() == 0 { // a new store has nothing to erase
		last = time.Now()
	} else if last.IsZero() || last.After(time.Now()) {
		last = time.Now().Add(-interval)
	}
	s.erasureDue.Store(new(last.Add(deadline)))

	panics.Go("eraser", s.fatal, func() {
		defer close(done)
		for next := last.Add(interval); ; {
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Until(next)):
			}

			started := time.Now()
			if err := s.Erase(ctx); err == nil {
				next = started.Add(interval)
				s.erasureDue.Store(new(started.Add(deadline)))
				log.Debug("erased deleted records", "elapsed", time.Since(started))
			} else {
				next = time.Now().Add(retryDelay)
				if ctx.Err() == nil {
					log.Warn("cannot erase deleted records; retrying", "error", err, "delay", retryDelay)
				}
			}
		}
	})
}

// Erase removes all entries and checkpoints that earlier writes have deleted from the WAL, Badger
// and the extent files. It must not run concurrently with Close or another call, so it is only for
// stores without an ErasureDeadline.
func (s *Store) Erase(ctx context.Context) error {
	// A pass that waited for space would block the writes that still fit in the WAL.
	if !s.base.SpaceGuard().Fits(0) {
		return errors.New("storage/wal: erase: the disk is completely full; free some space")
	}

	// Read the clock before flushing. The pass is recorded as covering all deletions up to this time, but
	// Badger can erase only those that were flushed to it.
	started := time.Now()
	err := s.withBypass(s.eraseSegments)
	if err == nil {
		err = s.base.Erase(ctx, started, s.commitBuffered)
	}
	if err == nil {
		err = s.eraseUnreplayed()
	}
	if err != nil {
		return fmt.Errorf("storage/wal: erase: %w", err)
	}
	return nil
}

// commitBuffered commits a transaction with all buffered writes, even if there are none. An error
// fails all later writes.
func (s *Store) commitBuffered() error {
	return s.withBypass(func() error { return s.writeThrough(writeBatch{}, s.releaseWAL) })
}

// eraseSegments flushes and clears the WAL. The floor replaces its records as proof of the last
// version. The caller must hold s.bypass and s.writer.
func (s *Store) eraseSegments() error {
	if err := s.writeThrough(writeBatch{}, blockWAL); err != nil {
		return err
	}

	if err := s.base.SyncFloor(); err != nil {
		return err
	}

	if s.segments == nil {
		return removeSegments(s.dir)
	}
	return s.segments.erase()
}
