package replica

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// blockingStore is a store whose log reads call onRead first, if it is set.
type blockingStore struct {
	storage.Store
	onRead func()
}

func (s *blockingStore) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	if s.onRead != nil {
		s.onRead()
	}
	return s.Store.Entries(r, lo, hi, maxBytes)
}

const laggingLearner = singleReplicaID + 1

// newColdLeader returns a leader with an empty learner. The oldest log entries are only in the
// store.
func newColdLeader(t *testing.T) (*singleNode, *blockingStore) {
	disk := memory.New()
	store := &blockingStore{Store: disk}
	bootstrap := raft.Bootstrap(256, singleReplicaID, []storage.ReplicaID{singleReplicaID},
		[]storage.ReplicaID{laggingLearner})
	if err := store.Write([]storage.Append{bootstrap}); err != nil {
		t.Fatal(err)
	}

	n := &singleNode{t: t, store: store, reopen: func() storage.Store { disk.Reopen(); return store }}
	n.open()
	n.ref.Append(&AppendRequest{Batches: benchBatch(1), Epoch: -1, Done: func(AppendResult) {}})
	n.send(&Checkpoint{Done: func() {}})
	n.restart()
	return n, store
}

// Sixty-four leaders block in a store read while replicating to a lagging learner. A 65th replica
// in the same actor system must still commit a record.
func TestBlockedReplicasDoNotDelayOtherReplicas(t *testing.T) {
	const blockedReplicas = 64
	system := actors.NewSystem(actors.Options{Fatal: func(_ string, cause any, _ []byte) { t.Error(cause) }})
	t.Cleanup(system.Shutdown)
	spawn := func(name string, n *singleNode) {
		address, err := system.Spawn(name, n.actor)
		if err != nil {
			t.Fatal(err)
		}
		n.ref.send = address.Send
		t.Cleanup(func() { actors.AwaitAll(actors.Goroutines{}, address.Stop) })
	}

	reading, unblock := make(chan struct{}, blockedReplicas), make(chan struct{})
	defer close(unblock)
	for i := range blockedReplicas {
		n, store := newColdLeader(t)
		store.onRead = func() {
			store.onRead = nil
			reading <- struct{}{}
			<-unblock
		}

		// The learner acknowledges only the start of the log, so the leader reads the next entries
		// from the store.
		response := &raftpb.Message{
			Type: raftpb.MsgAppResp.Enum(), From: new(uint64(laggingLearner)), To: new(uint64(singleReplicaID)),
			Term: new(n.actor.status.Term), Index: new(raft.BootstrapPosition.Index),
		}
		spawn(fmt.Sprint("blocked-", i), n)
		n.ref.Send(&Step{Message: response})
	}

	deadline := time.After(polltest.HangTimeout)
	for i := range blockedReplicas {
		select {
		case <-reading:
		case <-deadline:
			t.Fatalf("%d blocked replicas prevent the other %d from running", i, blockedReplicas-i)
		}
	}

	healthy := newSingleNode(t)
	appended := make(chan AppendResult, 1)
	spawn("healthy", healthy)
	healthy.ref.Append(&AppendRequest{Batches: benchBatch(1), Epoch: -1, Done: func(a AppendResult) { appended <- a }})
	select {
	case a := <-appended:
		if a.Err != nil {
			t.Fatalf("append failed: %v", a.Err)
		}
	case <-deadline:
		t.Fatalf("append did not complete while %d other replicas were blocked", blockedReplicas)
	}
}
