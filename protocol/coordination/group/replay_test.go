package group

import (
	"fmt"
	"slices"
)

// checkReplay compares the live state with a replay of all committed and pending writes.
func (s *script) checkReplay() error {
	config := s.config
	config.Offsets.Budget = nil
	next := New(config, s.newID)
	log := slices.Clone(s.log)
	for _, w := range s.pendingWrites {
		log = append(log, toLogRecords(w, s.now)...)
	}
	for _, r := range log {
		if err := next.Replay(r.producer, r.Record); err != nil {
			return err
		}
	}
	live, err := s.coordinator.Audit()
	if err != nil {
		return err
	}
	replayed, err := next.Audit()
	if err != nil {
		return fmt.Errorf("auditing replayed state: %w", err)
	}
	for id, got := range replayed {
		if _, exists := live[id]; !exists {
			return fmt.Errorf("group %s exists only after replay:\n%+v", id, got)
		}
	}
	for id, want := range live {
		got := replayed[id]
		if want.Members == "" {
			got.Members = "" // the membership has unlogged changes
		}
		if want != got {
			return fmt.Errorf("live state of %q:\n%s\n%s\ndiffers from replayed state:\n%s\n%s",
				id, want.Offsets, want.Members, got.Offsets, got.Members)
		}
	}
	return nil
}
