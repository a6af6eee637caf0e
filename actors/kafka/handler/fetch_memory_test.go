package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A fetch that found no room once waits for news when room is not what it lacks any more: what told
// it of the room is closed, and would wake it at once, again and again.
func TestAFetchThatWaitsForNewsIsNotWokenByRoom(t *testing.T) {
	later := make(chan struct{})
	close(later)
	f := &fetching{
		call: &Call{Cluster: operate(t, 3)}, request: kmsg.NewPtrFetchRequest(), session: newFetchSession(),
		partitions: 1, growth: growth{missing: 1}, later: later,
	}
	f.epoch = f.session.epoch
	if answer := f.try(false); answer != nil || f.later != nil {
		t.Errorf("it is answered with %v, and waits for room: %v", answer, f.later != nil)
	}
}
