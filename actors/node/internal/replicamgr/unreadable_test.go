package replicamgr

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// deniedStore calls onRead for each read of entries, and fails the read while it returns true.
type deniedStore struct {
	storage.Store
	onRead func() (denied bool)
}

func (s *deniedStore) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	if s.onRead != nil && s.onRead() {
		return nil, &fs.PathError{Op: "open", Path: "000001.extent", Err: fs.ErrPermission}
	}
	return s.Store.Entries(r, lo, hi, maxBytes)
}

func TestUnreadableFileIsLoggedOnceAndReportedUntilReadable(t *testing.T) {
	const raftGroup, r, cause = 256, 7, "open 000001.extent: permission denied"
	mgr := newManagerWithImage(replicatedAssignment(raftGroup), 0, corruptionOnlyHost{})
	clock, disk := &deferredRuntime{}, &deniedStore{Store: memory.New()}
	var log bytes.Buffer
	mgr.nodeCtx.Runtime, mgr.nodeCtx.Log = clock, slog.New(slog.NewTextHandler(&log, nil))
	mgr.Writer, mgr.Disk = &recordingWriter{}, disk
	err := errors.Join(disk.Write([]storage.Append{bootstrapAppend(raftGroup)}), disk.SetMaxCreatedReplica(r),
		openTestReplica(mgr))
	if err != nil {
		t.Fatal(err)
	}

	disk.onRead = func() bool { return true }
	for range 40 {
		if _, err := mgr.Store().Entries(r, 1, 2, 0); !errors.Is(err, errTransient) {
			t.Fatalf("got error %v, want a transient error", err)
		}
	}

	retries := 0
	disk.onRead = func() bool {
		got := mgr.UnreadableLogs()
		if len(got) != 1 || got[0].RaftGroup != raftGroup || got[0].Detail != cause {
			t.Errorf("retry %d: got unreadable logs %v, want one with the cause", retries, got)
		}
		retries++
		return retries < 3
	}
	clock.run()

	if retries != 3 || len(mgr.UnreadableLogs()) != 0 || len(mgr.Lost()) != 0 {
		t.Errorf("after %d retries: got unreadable logs %v and lost replicas %v, want none after 3",
			retries, mgr.UnreadableLogs(), mgr.Lost())
	}
	if n := strings.Count(log.String(), cause); n != 1 {
		t.Errorf("the cause was logged %d times, want once:\n%s", n, &log)
	}
}
