package wal

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// found is what the log held when the store was opened. It is badger.Ahead.
type found struct {
	dir     string
	salt    uint64
	records []record // that Badger does not have, in order
}

// Files implements badger.Ahead.
func (f *found) Files() []string { return segmentNames }

// Scan implements badger.Ahead.
func (f *found) Scan(from uint64) (reached, shown uint64, err error) {
	salt, all, err := readSegments(f.dir)
	if err != nil {
		return 0, 0, fmt.Errorf("storage/wal: %w", err)
	}
	f.salt = salt
	slices.SortFunc(all, func(a, b record) int { return cmp.Compare(a.number, b.number) })
	reached = from
	for _, r := range all {
		if r.number == reached+1 {
			f.records = append(f.records, r)
			reached++
		}
		shown = max(shown, r.number)
	}
	return reached, shown, nil
}

// replay takes the records into the fresh layer, as they were when they were written. Of a replica
// that is suspect nothing is taken: what it holds is evidence.
func (s *Store) replay(f *found, full func() error) error {
	for _, r := range f.records {
		w, err := decode(r.body)
		if err != nil {
			return fmt.Errorf("write %d: %w", r.number, err)
		}
		suspect := s.SuspectReplicas()
		w.appends = slices.DeleteFunc(w.appends, func(a storage.Append) bool { return suspect[a.State.Replica] != nil })
		steps, all, err := s.steps(w.appends)
		if err == nil && !all {
			err = fmt.Errorf("%w: it is not one for the log", errBody)
		}
		if err != nil {
			return fmt.Errorf("write %d: %w", r.number, err)
		}
		s.fresh.add(r.number, w, steps, blocks(headBytes+len(r.body)))
		s.number.Store(r.number)
		if s.fresh.full() {
			if err := full(); err != nil {
				return err
			}
		}
	}
	return nil
}
