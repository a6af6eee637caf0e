package replicamgr

import (
	"sync"
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/storage"
)

// Iteration sees a consistent snapshot while replicas are added and removed.
func TestReplicasIterationDuringUpdates(t *testing.T) {
	var r Replicas
	const raftGroups = 8
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := range 20_000 {
			s := storage.RaftGroupID(1 + i%raftGroups)
			if r.Get(s) == nil {
				r.update(map[storage.RaftGroupID]*localReplica{s: {ref: &replica.Ref{}}}, nil)
			} else {
				r.update(nil, []storage.RaftGroupID{s})
			}
		}
	})
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	for seen := 0; ; {
		r.Each(func(ref *replica.Ref) {
			if ref == nil {
				t.Error("Each visited a nil replica")
			}
			seen++
		})
		select {
		case <-done:
			if seen == 0 {
				t.Error("no replica was seen")
			}
			return
		default:
		}
	}
}
