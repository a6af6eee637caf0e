package group

import (
	"fmt"
	"slices"
)

// differs compares what records say of the coordinator's groups with what the next coordinator
// would read, were all committed that was decided.
func (s *script) differs() error {
	config := s.config
	config.Offsets.Budget = nil
	next := New(config, s.newID)
	log := slices.Clone(s.log)
	for _, w := range s.held {
		log = append(log, inLog(w, s.now)...)
	}
	for _, r := range log {
		if err := next.Replay(r.by, r.Record); err != nil {
			return err
		}
	}
	live, err := s.core.Audit()
	if err != nil {
		return err
	}
	replayed, err := next.Audit()
	if err != nil {
		return fmt.Errorf("the next coordinator: %w", err)
	}
	for id, read := range replayed {
		if _, there := live[id]; !there {
			return fmt.Errorf("the next coordinator would read of group %s, which is not here:\n%+v", id, read)
		}
	}
	for id, known := range live {
		read := replayed[id]
		if known.Members == "" {
			read.Members = "" // the group runs ahead of the log
		}
		if known != read {
			return fmt.Errorf("known of %q:\n%s\n%s\nread by the next coordinator:\n%s\n%s", id, known.Offsets, known.Members, read.Offsets, read.Members)
		}
	}
	return nil
}
