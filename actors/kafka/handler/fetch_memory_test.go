package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A fetch that waited for memory must discard the closed channel before it waits for records, or it
// would busy-loop.
func TestFetchClearsStaleMemorySignal(t *testing.T) {
	signal := make(chan struct{})
	close(signal)
	f := &fetchState{
		call: &Call{Cluster: newFakeCluster(t, 3)}, request: kmsg.NewPtrFetchRequest(), session: newFetchSession(),
		partitions: 1, missingBytes: 1, memoryAvailable: signal,
	}
	f.epoch = f.session.epoch
	if response := f.tryComplete(false); response != nil || f.memoryAvailable != nil {
		t.Errorf("got response %v, waiting for memory %v; want nil, false", response, f.memoryAvailable != nil)
	}
}
