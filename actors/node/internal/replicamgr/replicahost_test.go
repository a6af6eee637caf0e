package replicamgr

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// recordingWriter records writes and completes them immediately.
type recordingWriter struct {
	stuckWriter
	all []groupcommit.Write
}

func (w *recordingWriter) Write(write groupcommit.Write) { w.all = append(w.all, write); write.Done() }

// An outdated version or a transient disk error fails the node but leaves the replica intact.
// Corruption quarantines it.
func TestQuarantineSkippedForUpgradeAndTransientErrors(t *testing.T) {
	unread := (&Manager{}).classifyReadError(1, errors.New("injected I/O error"), nil)
	for cause, intact := range map[error]bool{
		fmt.Errorf("raft: apply: %w", storage.ErrUpgradeRequired): true,
		fmt.Errorf("raft: %w", unread):                            true,
		errors.New("an entry is missing"):                         false,
	} {
		var failed error
		w := &recordingWriter{}
		nodeCtx := nodectx.New(nodectx.Options{
			Runtime: actors.Goroutines{},
			Log:     slog.New(slog.DiscardHandler),
			Fatal:   func(err error) { failed = err },
		})
		replicaHost{&Manager{nodeCtx: nodeCtx, Options: Options{Writer: w}}}.Quarantine(metadata.MetaRaftGroup,
			1, cause)
		quarantined := len(w.all) == 1 && w.all[0].Append.Quarantine
		if !errors.Is(failed, cause) || quarantined == intact {
			t.Errorf("%v: unexpected fatal error %v or quarantined = %v", cause, failed, quarantined)
		}
	}
}

// A lost replica would be rebuilt, although a newer build can resume it.
func TestOpenRequiresUpgradeForNewerEntry(t *testing.T) {
	const raftGroup, newerKind, version = 256, 200, 1
	assigned := replicatedAssignment(raftGroup)
	mgr := newManagerWithImage(assigned, 0, corruptionOnlyHost{})
	var failed error
	mgr.nodeCtx = nodectx.New(nodectx.Options{
		Runtime: actors.Goroutines{},
		Log:     slog.New(slog.DiscardHandler),
		Fatal:   func(err error) { failed = err },
	})

	a := bootstrapAppend(raftGroup)
	a.State.Last.Index++
	entry := [partition.HeaderBytes]byte{newerKind, version}
	a.Entries = []*raftpb.Entry{{Index: new(a.State.Last.Index), Term: new(a.State.Last.Term), Data: entry[:]}}
	mgr.Disk = memory.New()
	if err := mgr.Disk.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}

	mgr.openAll(map[storage.RaftGroupID]metadata.PlacedReplica{raftGroup: assigned},
		map[storage.ReplicaID]storage.State{a.State.Replica: a.State})
	if !errors.Is(failed, storage.ErrUpgradeRequired) || len(mgr.Lost()) > 0 {
		t.Errorf("got fatal error %v and lost replicas %v, want only a request to upgrade", failed, mgr.Lost())
	}
}
