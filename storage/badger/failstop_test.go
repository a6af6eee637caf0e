package badger

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// TestSwallowedSyncError reports a failed sync the way Badger does, amid a write, and expects Fatal
// and no success after it.
func TestSwallowedSyncError(t *testing.T) {
	var fatal []error
	o := testOptions(t, t.TempDir())
	o.Fatal = func(err error) { fatal = append(fatal, err) }
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	l := newRetained(1, 100, 2000)
	written(t, s, l.next(1))
	s.log.Infof("Error while curlf sync: %v\n", "only an information")
	s.log.Errorf("Unable to read: Key: %v", "k")
	if len(fatal) != 0 {
		t.Fatalf("fatal for nothing: %v", fatal)
	}
	s.log.Errorf("Error while curlf sync: %v\n", errors.New("input/output error"))
	if len(fatal) != 1 || !strings.Contains(fatal[0].Error(), "input/output error") {
		t.Fatalf("fatal: %v", fatal)
	}
	await(t, "what waits in Badger is not ended", s.db.IsClosed)
	if _, err := s.Entries(1, 11, 12, 1); !errors.Is(err, fatal[0]) || errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("a read after it: %v: a healthy replica would be replaced", err)
	}
	if err := s.Write([]storage.Append{l.next(1)}); !errors.Is(err, fatal[0]) {
		t.Fatalf("a write after it: %v, want %v", err, fatal[0])
	}
	if _, err := s.Reclaim(); err != nil && !errors.Is(err, fatal[0]) {
		t.Fatalf("tidy: %v", err)
	}
	if err := s.WriteNode(storage.Node{}); !errors.Is(err, fatal[0]) {
		t.Fatalf("the node record: %v", err)
	}
}

// await waits until something is so.
func await(t *testing.T, otherwise string, so func() bool) {
	t.Helper()
	deadline := time.After(20 * time.Second)
	for poll := time.NewTicker(time.Millisecond); !so(); {
		select {
		case <-deadline:
			t.Fatal(otherwise)
		case <-poll.C:
		}
	}
}

// TestAFailedWriteWhileAStoreIsOpened must not make what it holds look damaged: it would be set
// aside.
func TestAFailedWriteWhileAStoreIsOpened(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.Fatal = func(error) {}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	written(t, s, newRetained(1, 100, 2000).next(3))
	s.log.loaded.Store(false) // as it is until Open is done
	s.log.Errorf("Error while curlf sync: %v\n", errors.New("input/output error"))
	if err := s.load(); err != nil || len(s.SuspectReplicas()) > 0 {
		t.Errorf("%v, suspect: %v", err, s.SuspectReplicas())
	}
	if err := s.loadAll(floorState{}); !errors.Is(err, s.log.err()) || errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("it is opened with %v", err)
	}
}

func TestOptionsSayAllThatIsWrong(t *testing.T) {
	_, err := Open(Options{MemTableBytes: 1 << 20, ValueLogBytes: 1 << 20})
	for _, want := range []string{"Dir", "Fatal", "MemTableBytes", "ValueLogBytes"} {
		if err == nil || !strings.Contains(err.Error(), "Options."+want) {
			t.Errorf("%v does not speak of %s", err, want)
		}
	}
}

func TestSized(t *testing.T) {
	small, large := Options{}.SizedForMemory(256<<20), Options{ValueLogBytes: 64 << 20}.SizedForMemory(8<<30)
	small.setDefaults()
	if small.MemTableBytes != 8<<20 || small.ValueLogBytes != 128<<20 {
		t.Errorf("for 256 MiB: %+v", small)
	}
	if large.MemTableBytes != 16<<20 || large.ValueLogBytes != 64<<20 {
		t.Errorf("for 8 GiB: %+v", large)
	}
}

// TestAListOfTablesThatCouldNotBeWritten reports it the way Badger does, as the warning of a
// compaction.
func TestAListOfTablesThatCouldNotBeWritten(t *testing.T) {
	fatal := 0
	l := &failStopLogger{log: slog.New(slog.DiscardHandler), fatal: func(error) { fatal++ }}
	l.Warningf("[Compactor: %d] LOG Compact FAILED with error: %+v: %+v", 1, errors.New("a checksum is wrong"), "{}")
	if fatal > 0 || l.err() != nil {
		t.Fatal("fatal for a compaction that is tried again")
	}
	l.Warningf("[Compactor: %d] LOG Compact FAILED with error: %+v: %+v", 1, errors.New("sync /data/store/MANIFEST: input/output error"), "{}")
	if fatal != 1 || l.err() == nil {
		t.Fatal("not fatal")
	}
}

// TestALogThatIsNotDeleted reports it the way Badger does.
func TestALogThatIsNotDeleted(t *testing.T) {
	fatal := 0
	l := &failStopLogger{log: slog.New(slog.DiscardHandler), fatal: func(error) { fatal++ }}
	l.Errorf("while deleting file: %s, err: %v", "/data/store/00002.mem", errors.New("input/output error"))
	if fatal != 1 || l.err() == nil {
		t.Fatal("not fatal")
	}
}

// TestAStoreThatCannotWriteCloses closes one, in a process that lives on, that can write nothing of
// what it holds in memory to a table.
func TestAStoreThatCannotWriteCloses(t *testing.T) {
	dir := t.TempDir()
	o := testOptions(t, dir)
	failed := make(chan error, 10)
	o.Fatal = func(err error) { failed <- err }
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	l := newRetained(1, 1<<40, 100)
	written(t, s, l.next(100))
	closing := make(chan error, 1)
	withoutDescriptors(t, func() {
		go func() { closing <- s.Close() }()
		select {
		case err := <-closing:
			if err == nil {
				t.Error("it was closed as if nothing had happened")
			}
		case <-time.After(20 * time.Second):
			t.Error("it is not closed")
		}
	})
	if len(failed) == 0 {
		t.Error("nothing failed")
	}
	s = opened(t, dir)
	defer closed(t, s)
	if held := s.records[1].State; len(s.SuspectReplicas()) > 0 || held.Last != l.state.Last {
		t.Errorf("the log ends at %v, want %v; suspect: %v", held.Last, l.state.Last, s.SuspectReplicas())
	}
}

// TestAWriteThatWaitsForAFlushEnds has memtables queue up behind one that cannot be written to a
// table, in a process that lives on: the write that waits for room must end, or the store could not
// be closed. So must the next start, if it cannot write one either.
func TestAWriteThatWaitsForAFlushEnds(t *testing.T) {
	dir := t.TempDir()
	o := testOptions(t, dir)
	failed, told := make(chan error, 100), make(chan struct{})
	o.Fatal = func(err error) {
		failed <- err
		<-told
	}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	firstTable := filepath.Join(dir, "000001.sst")
	if err := os.Mkdir(firstTable, 0o700); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	failure := func() error {
		select {
		case <-told:
			return s.log.err()
		default:
			return nil
		}
	}
	go func() { // with Badger itself: the store would not begin another write
		for n := uint64(1); ; n++ {
			txn := s.db.NewTransactionAt(n, true)
			if err := errors.Join(addPadding(txn, padReclaimKeys), txn.CommitAt(s.version+n, nil), failure()); err != nil {
				ended <- err
				return
			}
		}
	}()
	<-failed
	deadline := time.After(20 * time.Second)
	for poll := time.NewTicker(time.Millisecond); len(memtables(t, dir)) < 5; {
		select {
		case <-deadline:
			t.Fatalf("%d memtables", len(memtables(t, dir)))
		case <-poll.C:
		}
	}
	close(told)
	for range 2 {
		select {
		case err := <-ended:
			t.Log(err)
			go func() { ended <- s.Close() }()
		case <-time.After(20 * time.Second):
			t.Fatal("the write, or the store, waits for ever")
		}
	}
	opensNot(t, o)
	if err := os.Remove(firstTable); err != nil {
		t.Fatal(err)
	}
	closed(t, opened(t, dir))
}

// opensNot opens a store that cannot write a table.
func opensNot(t *testing.T, o Options) {
	t.Helper()
	ended := make(chan error, 1)
	go func() {
		_, err := Open(o)
		ended <- err
	}()
	select {
	case err := <-ended:
		if err == nil || errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("it was opened, or is taken for damaged: %v", err)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("the start waits for ever")
	}
}

func memtables(t *testing.T, dir string) []string {
	t.Helper()
	all, err := files.List(dir, "*.mem")
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestAHintThatCannotBeOpened leads the file that says what is dead to where none can be. Badger
// would end the process.
func TestAHintThatCannotBeOpened(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink(filepath.Join(dir, "missing", discardName), filepath.Join(dir, discardName)); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(testOptions(t, dir)); err == nil || !strings.Contains(err.Error(), discardName) {
		t.Fatalf("%v", err)
	}
}

// TestSecondOpen opens a directory that is open.
func TestSecondOpen(t *testing.T) {
	dir := t.TempDir()
	s := opened(t, dir)
	defer closed(t, s)
	if _, err := Open(testOptions(t, dir)); err == nil || !strings.Contains(err.Error(), dir) {
		t.Fatalf("%v", err)
	}
}

// TestManyReplicas opens a store of many replicas, each with a short log.
func TestManyReplicas(t *testing.T) {
	const replicas = 3000
	o := testOptions(t, t.TempDir())
	o.Logger = slog.New(slog.DiscardHandler)
	s := opened(t, o.Dir)
	for r := storage.ReplicaID(1); r <= replicas; {
		var group []storage.Append
		for ; r <= replicas && len(group) < 300; r++ {
			a := newRetained(r, 100, 100).next(5)
			a.Checkpoint = &storage.Checkpoint{Position: a.State.Start, Conf: &raftpb.ConfState{Voters: []uint64{uint64(r)}}}
			group = append(group, a)
		}
		written(t, s, group...)
	}
	closed(t, s)
	s = opened(t, o.Dir)
	defer closed(t, s)
	if all, err := s.Replicas(); err != nil || len(all) != replicas || len(s.SuspectReplicas()) != 0 {
		t.Fatalf("%d replicas, %v, suspect %v", len(all), err, s.SuspectReplicas())
	}
}
