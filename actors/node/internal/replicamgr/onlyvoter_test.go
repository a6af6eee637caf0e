package replicamgr

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

func TestOnlyVoterStaysInServiceWhileCorrupt(t *testing.T) {
	const raftGroup, r = 256, 7
	placed := localAssignment(raftGroup)[raftGroup]
	placed.Partition.Replicas = append(placed.Partition.Replicas, metadata.Replica{ID: 8, Node: 2, Pending: true})
	mgr := newManagerWithImage(placed, 0, corruptionOnlyHost{})
	disk := mgr.Disk.(*memory.Store)
	mgr.Writer = syncWriter{disk: disk}
	a := bootstrapAppend(raftGroup)
	a.State.Last.Index++
	last := a.State.Last
	a.Entries = []*raftpb.Entry{{Index: &last.Index, Term: &last.Term}}
	if err := errors.Join(disk.Write([]storage.Append{a}), disk.SetMaxCreatedReplica(r),
		openTestReplica(mgr)); err != nil {
		t.Fatal(err)
	}
	toggleCorruption := func() {
		disk.CorruptEntry(r, last.Index)
		_, _ = mgr.Store().Entries(r, last.Index, last.Index+1, 0)
	}
	expect := func(when string, reported, lost int) {
		t.Helper()
		mgr.recheckCorruptReads()
		if len(mgr.CorruptLogs()) != reported || len(mgr.Lost()) != lost {
			t.Fatalf("%s: got corrupt logs %v and lost replicas %v", when, mgr.CorruptLogs(), mgr.Lost())
		}
	}
	toggleCorruption()
	expect("corrupt", 1, 0)
	toggleCorruption()
	expect("restored", 0, 0)
	toggleCorruption()
	placed.Partition.Replicas[1].Pending = false
	expect("second voter", 0, 1)
}
