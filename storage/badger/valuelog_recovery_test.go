package badger

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// markCrashed removes the clean shutdown marker, and restores the preallocated length of the newest
// value log file.
func markCrashed(t *testing.T, dir string) {
	t.Helper()
	floor, _, err := openFloor(dir)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(floor.markOpen(), floor.close(), os.Truncate(files.Newest(dir, "*.vlog"), 2*minValueLogBytes))
	if err != nil {
		t.Fatal(err)
	}
}

// checkRecovered opens the store and checks that it has n intact replicas and nothing to verify.
func checkRecovered(t *testing.T, dir string, n int) {
	t.Helper()
	s := mustOpen(t, dir)
	defer mustClose(t, s)

	checkNoSuspect(t, s, "after recovery")
	states := mustReplicas(t, s)
	if len(states) != n {
		t.Fatalf("got %d replicas after recovery, want %d", len(states), n)
	}
	checkAllEntries(t, s, states)
	if marker := files.Newest(dir, "*.unverified"); marker != "" {
		t.Errorf("%s remains after verification", marker)
	}
}

func TestCrashRecoveryIgnoresCorruptDeletedEntry(t *testing.T) {
	trim := func(index uint64) storage.Append {
		start, last := storage.Position{Index: index, Term: 5}, storage.Position{Index: 50, Term: 5}
		return storage.Append{
			State:      storage.State{RaftGroup: 7, Replica: 1, Term: 5, Start: start, Last: last},
			Checkpoint: &storage.Checkpoint{Position: start, Conf: &raftpb.ConfState{}},
		}
	}

	for _, c := range []struct {
		name     string
		deletion storage.Append
		replicas int
	}{
		{
			name:     "removed replica",
			deletion: storage.Append{State: storage.State{RaftGroup: 7, Replica: 1}, Remove: true},
			replicas: 2,
		},
		{name: "trimmed pack", deletion: trim(30), replicas: 3},
		{name: "trimmed entry in a live pack", deletion: trim(15), replicas: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			s := mustOpen(t, dir)
			populate(t, s)
			mustWrite(t, s, c.deletion)
			mustClose(t, s)
			corruptEntries(t, valueLogFile(t, dir), crashEntry(1, 15))

			for range 2 {
				markCrashed(t, dir)
				checkRecovered(t, dir, c.replicas)
			}
		})
	}
}

// The corrupt entry is not in the log tail, which Open always reads.
func TestCrashRecoverySuspectsOnlyReplicaWithCorruptEntry(t *testing.T) {
	for _, index := range []uint64{11, 30} {
		dir := populatedDir(t)
		corruptEntries(t, valueLogFile(t, dir), crashEntry(2, index))
		markCrashed(t, dir)

		checkOnlyReplica2Suspect(t, dir, "checksum")
		checkRecovered(t, dir, 2)
	}
}

func TestCrashRecoveryRemovesOnlyPreallocatedZeros(t *testing.T) {
	dir := populatedDir(t)
	path := valueLogFile(t, dir)
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want = append(want, "an invalid entry with a checksum of zero\x00\x00\x00\x00"...)
	if err := os.WriteFile(path, want, 0o600); err != nil {
		t.Fatal(err)
	}

	markCrashed(t, dir)
	checkRecovered(t, dir, 3)

	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("the recovered value log %s", describeDifference(got, want))
	}
}
