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
	f := &fetchState{
		call: &Call{Cluster: newFakeCluster(t, 3)}, request: kmsg.NewPtrFetchRequest(), session: newFetchSession(),
		partitions: 1, shortfall: fetchShortfall{missing: 1}, memoryAvailable: later,
	}
	f.epoch = f.session.epoch
	if answer := f.tryComplete(false); answer != nil || f.memoryAvailable != nil {
		t.Errorf("it is answered with %v, and waits for room: %v", answer, f.memoryAvailable != nil)
	}
}
