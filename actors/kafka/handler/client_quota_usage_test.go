package handler

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/instrument/inflight"
)

// stepping is a cluster whose clock goes on when something is due, and late each time.
type stepping struct {
	*operated
	actors.Goroutines
	now time.Time
	due []func()
}

const lateness = 10 * time.Millisecond

func (s *stepping) Runtime() actors.Runtime { return s }
func (s *stepping) Now() time.Time          { return s.now }
func (s *stepping) After(d time.Duration, f func()) actors.Timer {
	s.due = append(s.due, func() {
		s.now = s.now.Add(d + lateness)
		f()
	})
	return nil
}

// Each in its order and not before its moment; a timer that is late holds up none but the next.
func TestPartsGoInTurn(t *testing.T) {
	c := &stepping{operated: &operated{}, now: time.Unix(1000, 0)}
	start, went := c.now, []time.Duration(nil)
	runAtDelays(c, []time.Duration{0, time.Second, time.Second + lateness/2, 2 * time.Second}, func(i int) {
		if i != len(went) {
			t.Errorf("part %d goes after %d others", i, len(went))
		}
		went = append(went, c.now.Sub(start))
	})
	for ; len(c.due) > 0; c.due = c.due[1:] {
		if waits := c.ledger.Read()[inflight.Waits.String()]; waits != 1 {
			t.Errorf("%d waits are in the ledger", waits)
		}
		c.due[0]()
	}
	if want := []time.Duration{0, time.Second + lateness, time.Second + lateness, 2*time.Second + lateness}; !slices.Equal(went, want) {
		t.Errorf("parts go after %v, want %v", went, want)
	}
	if open := c.ledger.Read().Outstanding(); open != "" {
		t.Errorf("the ledger has %s", open)
	}
}
