package badger

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// crashDirEnv runs the test binary as TestKill's child process and specifies its store directory.
const crashDirEnv = "TROUPE_STORAGE_CRASH_DIR"

// crashReclaimEnv makes the child merge packs and free space without the usual delays.
const crashReclaimEnv = "TROUPE_STORAGE_CRASH_RECLAIM"

// crashMergeEnv selects mergeUntilKilled as the child, and holds its arguments.
const crashMergeEnv = "TROUPE_STORAGE_CRASH_MERGE"

// crashRelocateEnv selects relocateUntilKilled as the child, and specifies whether it uses extents.
const crashRelocateEnv = "TROUPE_STORAGE_CRASH_RELOCATE"

const crashReplicas = 4

// crashEntry returns the deterministic entry that the child writes at index.
func crashEntry(r storage.ReplicaID, index uint64) *raftpb.Entry {
	size := 8 + int(index*uint64(r)*7919%9000)
	data := make([]byte, size)
	for i := 0; i+8 <= size; i += 8 {
		binary.BigEndian.PutUint64(data[i:], uint64(r)<<48^index*31+uint64(i))
	}
	return &raftpb.Entry{Index: new(index), Term: new(uint64(5)), Type: raftpb.EntryNormal.Enum(), Data: data}
}

// writeUntilKilled appends to all replicas in a loop and prints the last acknowledged index after
// each write.
func writeUntilKilled(dir string) {
	reclaim := os.Getenv(crashReclaimEnv) != ""
	mergeDelay := defaultMergeDelay
	if reclaim {
		mergeDelay = time.Millisecond
	}
	s, err := Open(Options{
		DisableExtents:  true,
		Dir:             dir,
		Logger:          slog.Default(),
		Fatal:           func(err error) { panic(err) },
		ExtentFileBytes: 64 << 20,
		MergeDelay:      mergeDelay,
	})
	if err != nil {
		fmt.Println("open:", err)
		os.Exit(1)
	}

	states := crashStates(s)
	for {
		index := states[0].Last.Index
		if err := s.Write(smallAppends(states)); err != nil {
			fmt.Println("write:", err)
			os.Exit(1)
		}
		fmt.Println(index + crashEntriesPerWrite)

		if reclaim && index%4 == 0 {
			compat.SealValueLog(s.db)
			later := time.Now().Add(time.Duration(index) * time.Minute)
			if err := s.freeValueLog(context.Background(), later); err != nil {
				fmt.Println("free:", err)
				os.Exit(1)
			}
		}
	}
}

// crashStates returns the states from which the child continues.
func crashStates(s *Store) []storage.State {
	states := make([]storage.State, crashReplicas)
	stored, _ := s.Replicas()
	for i := range states {
		p := storage.Position{Index: 10, Term: 5}
		states[i] = storage.State{RaftGroup: 1, Replica: storage.ReplicaID(i + 1), Start: p, Last: p}
		if len(stored) == crashReplicas {
			states[i] = stored[i]
		}
	}
	return states
}

// mergeUntilKilled is like writeUntilKilled, but retains all entries, so that they are merged. It
// kills the process after about the given percentage of a step that commits a merge.
func mergeUntilKilled(dir, arguments string) error {
	var extents bool
	var percent time.Duration
	if _, err := fmt.Sscan(arguments, &extents, &percent); err != nil {
		return err
	}
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	s, err := Open(Options{
		Dir: dir, DisableExtents: !extents, MergeDelay: time.Nanosecond,
		Fatal: func(err error) { fmt.Println(err) },
	})
	if err != nil {
		return err
	}

	states := crashStates(s)
	var lastMergeTime time.Duration
	for step := range 1000 {
		merging := false
		if job := s.maintenance.job; job != nil {
			<-job.done
			merging = len(job.rewritten) > 0
		}
		if merging && lastMergeTime > 0 && step >= minAckedWrites {
			time.AfterFunc(lastMergeTime*percent/100, func() { _ = self.Kill() })
		}

		started := time.Now()
		if err := s.Write(mergeableAppends(states)); err != nil {
			return err
		}
		fmt.Println(states[0].Last.Index)
		if !merging {
			continue
		}

		compat.SealValueLog(s.db)
		s.extents.dir.Drain()
		if err := s.reclaim.space.Free(context.Background(), time.Now(), true); err != nil {
			return err
		}
		lastMergeTime = time.Since(started)
	}
	return errors.New("no packs were merged")
}

// mergeableAppends returns appends of about 90 kB, which is between BulkBytes and smallPackBytes.
func mergeableAppends(states []storage.State) []storage.Append {
	appends := make([]storage.Append, len(states))
	for i := range states {
		state, a := &states[i], &appends[i]
		a.Checkpoint = &storage.Checkpoint{Position: state.Last, Conf: &raftpb.ConfState{}}
		for range 20 {
			state.Last.Index++
			a.Entries = append(a.Entries, crashEntry(state.Replica, state.Last.Index))
		}
		a.State = *state
	}
	return appends
}

const (
	// sparseFiles is the number of value log files that relocateUntilKilled relocates. It exceeds
	// the number of sparse files that the store tolerates.
	sparseFiles = 12
	// relocationMarker is a file name. The child tries to open it to announce the commit of a
	// relocation to the parent, which intercepts its system calls.
	relocationMarker = "relocation-begins"
)

// relocateUntilKilled writes sparse value log files and relocates their values. It returns only if
// the parent does not kill it during the relocation.
func relocateUntilKilled(dir string, extents bool) error {
	s, err := Open(Options{Dir: dir, DisableExtents: !extents, Fatal: func(err error) { fmt.Println(err) }})
	if err != nil {
		return err
	}
	s.reclaim.cancel() // the background reclaimer would make the order of system calls vary

	states := crashStates(s)
	write := func(appends func([]storage.State) []storage.Append) error {
		if err := s.Write(appends(states)); err != nil {
			return err
		}
		fmt.Println(states[0].Last.Index)
		return nil
	}

	// The small appends go to the value log in both modes. The others go to extents if they are
	// enabled.
	for range sparseFiles {
		if err := write(smallAppends); err != nil {
			return err
		}
		compat.SealValueLog(s.db) // takes effect after the next write
		if err := write(mergeableAppends); err != nil {
			return err
		}
	}

	// A file is relocated only after a period in which none of its values has died.
	for _, delay := range []time.Duration{0, time.Minute} {
		if err := s.freeValueLog(context.Background(), time.Now().Add(delay)); err != nil {
			return err
		}
	}

	// The first write starts the job that reads the values, and the second commits them.
	if err := write(smallAppends); err != nil {
		return err
	}
	job := s.maintenance.job
	if job == nil {
		return errors.New("no relocation was started")
	}
	<-job.done
	if len(job.relocated) == 0 {
		return errors.New("no values were read for relocation")
	}

	_, _ = os.ReadFile(filepath.Join(dir, relocationMarker))
	if err := write(smallAppends); err != nil {
		return err
	}
	if err := s.freeValueLog(context.Background(), time.Now()); err != nil {
		return err
	}
	return errors.New("the relocation did not reach the kill point")
}

// smallAppends returns appends that are below BulkBytes, and are therefore stored in the value log.
func smallAppends(states []storage.State) []storage.Append {
	appends := make([]storage.Append, len(states))
	for i := range states {
		appends[i] = crashAppend(&states[i])
	}
	return appends
}

const crashEntriesPerWrite = 3 // per replica

func crashAppend(state *storage.State) storage.Append {
	a := storage.Append{}
	for range crashEntriesPerWrite {
		state.Last.Index++
		a.Entries = append(a.Entries, crashEntry(state.Replica, state.Last.Index))
	}

	if state.Last.Index > 400 { // also trim, to exercise key deletion
		state.Start = storage.Position{Index: state.Last.Index - 300, Term: 5}
	}
	a.State = *state
	at := storage.Position{Index: state.Last.Index - crashEntriesPerWrite, Term: 5}
	a.Checkpoint = &storage.Checkpoint{Position: at, Conf: &raftpb.ConfState{Voters: []uint64{1}}}
	return a
}

// TestKill repeatedly kills a writer process on one directory and verifies that all acknowledged
// writes survive.
func TestKill(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	acked := uint64(10)
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))

	for round := range 4 {
		if round == 2 {
			t.Setenv(crashReclaimEnv, "1")
		}
		delay := time.Duration(100+random.IntN(300)) * time.Millisecond
		acked = max(acked, runAndKillWriter(t, dir, delay))

		s, err := Open(testOptions(t, dir))
		if err != nil {
			t.Fatalf("round %d: open: %v", round, err)
		}
		checkAcked(t, s, acked)
		mustClose(t, s)
	}

	if acked == 10 {
		t.Fatal("nothing was acknowledged in any round")
	}
}

// minAckedWrites is the minimum number of acknowledged writes before the child is killed.
const minAckedWrites = 12

// runAndKillWriter starts the child, kills it the given delay after minAckedWrites, and returns the
// last acknowledged index.
func runAndKillWriter(t *testing.T, dir string, after time.Duration) (acked uint64) {
	t.Helper()
	child, out := newWriterChild(t, dir)
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}

	return readAcks(t, child, out, func() {
		time.AfterFunc(after, func() { child.Process.Kill() })
	})
}

// newWriterChild returns the child, which is not yet started, and its output.
func newWriterChild(t *testing.T, dir string) (*exec.Cmd, io.Reader) {
	t.Helper()
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), crashDirEnv+"="+dir)
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	return child, out
}

// readAcks waits for the child to exit, and returns the last index that it has acknowledged. It
// calls onMinWrites after minAckedWrites.
func readAcks(t *testing.T, child *exec.Cmd, out io.Reader, onMinWrites func()) (acked uint64) {
	t.Helper()

	groups := 0
	for lines := bufio.NewScanner(out); lines.Scan(); {
		groups++
		if groups == minAckedWrites {
			onMinWrites()
		}
		n, err := strconv.ParseUint(strings.TrimSpace(lines.Text()), 10, 64)
		if err != nil {
			child.Process.Kill()
			t.Fatalf("unexpected child output %q", lines.Text())
		}
		acked = n
	}

	child.Wait() // it was killed
	if groups < minAckedWrites {
		t.Fatalf("child exited after %d writes, want at least %d", groups, minAckedWrites)
	}
	return acked
}

// checkAcked checks that all of the child's replicas are intact, and contain the index acked.
func checkAcked(t *testing.T, s *Store, acked uint64) {
	t.Helper()
	checkNoSuspect(t, s, "after the kill")
	states := mustReplicas(t, s)
	if len(states) != crashReplicas {
		t.Fatalf("got %d replicas, want %d", len(states), crashReplicas)
	}

	for _, state := range states {
		if state.Last.Index < acked {
			t.Fatalf("replica %d ends at %d, want at least the acknowledged %d", state.Replica, state.Last.Index, acked)
		}
		if want := states[0].Last.Index; state.Last.Index != want {
			t.Fatalf("replica %d ends at %d, want %d like the first replica", state.Replica, state.Last.Index, want)
		}

		for _, e := range mustRead(t, s, state.Replica, state.Start.Index+1, state.Last.Index+1, 1<<62) {
			if want := crashEntry(state.Replica, e.GetIndex()).Data; !bytes.Equal(e.Data, want) {
				t.Fatalf("entry %d of replica %d %s", e.GetIndex(), state.Replica, describeDifference(e.Data, want))
			}
		}
	}
}
