//go:build !race

package wal

import (
	"bufio"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/syscallfault"
)

// What tells the test binary to be the program whose calls fail: where it writes, and up to which
// step. It begins behind the one that killStep says.
const failDir, failUntil = "TROUPE_COMMITLOG_FAIL_DIR", "TROUPE_COMMITLOG_FAIL_UNTIL"

// The program ends after failSteps, and before closes the store and opens it again. At failKilled
// it has written whatever there is.
const failSteps, failReopen, failKilled = 80, 70, 60

func init() {
	if dir := os.Getenv(failDir); dir != "" {
		untilFailed(dir)
	}
}

// untilFailed is the program. It ends when something failed that it is told of.
func untilFailed(dir string) {
	end := func(err error) {
		if err != nil {
			fmt.Fprintln(os.Stderr, "ended:", err)
			os.Exit(1)
		}
	}
	done, err := strconv.ParseUint(os.Getenv(killStep), 10, 64)
	end(err)
	until, err := strconv.ParseUint(os.Getenv(failUntil), 10, 64)
	end(err)
	killed := done == 0 // the first run, on which all others build
	model := memory.New()
	for n := range done {
		end(load(model, n+1)(model))
	}
	s := openedIn(dir, end)
	for done < until {
		done++
		do := load(model, done)
		end(do(s))
		end(do(model))
		fmt.Println(done)
		if done%7 == 0 {
			_, err := s.Reclaim()
			end(err)
		}
		if done == failReopen {
			tidied(s, end)
			end(s.Close())
			s = openedIn(dir, end)
		}
	}
	if killed {
		<-time.After(time.Minute) // it is, and not a step later
	}
	end(s.Close())
	os.Exit(0)
}

// damaged begins the line by which the program says that it takes the store for damaged.
const damaged = "damaged: "

func openedIn(dir string, end func(error)) *Store {
	s, err := Open(badger.Options{Dir: dir, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)), Fatal: end, ValueLogBytes: 64 << 20})
	if errors.Is(err, storage.ErrCorrupt) {
		fmt.Printf("%s%q\n", damaged, err)
	}
	end(err)
	for _, err := range s.SuspectReplicas() {
		fmt.Printf("%s%q\n", damaged, err)
	}
	return s
}

// tidied waits until a file of the value log was given back.
func tidied(s *Store, end func(error)) {
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	for begin := time.Now(); time.Since(begin) < 8*time.Second && s.base.Usage().Reclaimed == 0; <-look.C {
		_, err := s.Reclaim()
		end(err)
	}
}

// load is next with steps between that fill Badger's memtable and its value log.
func load(model *memory.Store, step uint64) func(storage.Store) error {
	held, _ := model.Replicas()
	size, n := 900, uint64(700)
	switch {
	case step%3 != 0 || len(held) == 0:
		return next(model, step)
	case step%2 == 0:
		size, n = 1<<20, 8
	}
	state := held[int(step)%len(held)]
	a := storage.Append{Checkpoint: &storage.Checkpoint{Position: state.Last, Conf: &raftpb.ConfState{Voters: []uint64{step}}}}
	state.Start = state.Last
	for range n {
		state.Last = storage.Position{Index: state.Last.Index + 1, Term: step}
		a.Entries = append(a.Entries, entry(state, size))
	}
	a.State = state
	return func(s storage.Store) error { return s.Write([]storage.Append{a}) }
}

// fault is what a run of the program meets: of the calls of a kind, the one with a number fails, or
// it and all after it.
type fault struct {
	kind   string // as kindOf has it
	number int
	always bool
	errno  unix.Errno
}

func (f fault) String() string {
	name := fmt.Sprintf("%s %d %s", f.kind, f.number, unix.ErrnoName(f.errno))
	if f.always {
		name += " always"
	}
	return strings.ReplaceAll(name, " ", "_")
}

var digits = regexp.MustCompile(`[0-9]+`)

// kindOf tells which calls count together: those of a name on files of a kind.
func kindOf(c syscallfault.Call) string {
	return c.Name + " " + digits.ReplaceAllString(filepath.Base(c.Path), "N")
}

// errnoOf is how calls of a kind fail.
func errnoOf(kind string) unix.Errno {
	switch name, _, _ := strings.Cut(kind, " "); name {
	case "open":
		return unix.EMFILE
	case "mmap", "munmap":
		return unix.ENOMEM
	case "ftruncate", "write", "mkdir", "rename":
		return unix.ENOSPC
	}
	return unix.EIO
}

// run is what became of the program.
type run struct {
	acked  uint64         // the last step that it did
	hung   bool           // it neither went on nor ended
	damage []string       // why it took the store for damaged
	said   string         // on its standard error
	counts map[string]int // of its calls, by kind
}

// forks keeps a store from being opened while a process begins, which holds the locks of this one
// until it is another program.
var forks sync.Mutex

// failing runs the program on what it did before up to a step, from there up to another one.
func failing(t *testing.T, dir string, done, until uint64, f fault) run {
	t.Helper()
	r := run{acked: done, counts: map[string]int{}}
	var said strings.Builder
	program := exec.Command(os.Args[0])
	program.Env = append(os.Environ(), failDir+"="+dir, killStep+"="+strconv.FormatUint(done, 10), failUntil+"="+strconv.FormatUint(until, 10))
	program.Stderr = &said
	out, err := program.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex // guards counts
	forks.Lock()
	err = syscallfault.Start(program, func(c syscallfault.Call) unix.Errno {
		if !strings.HasPrefix(c.Path, dir) {
			return 0
		}
		kind := kindOf(c)
		mu.Lock()
		defer mu.Unlock()
		r.counts[kind]++
		if n := r.counts[kind]; kind == f.kind && (n == f.number || f.always && n > f.number) {
			return f.errno
		}
		return 0
	})
	forks.Unlock()
	if errors.Is(err, syscallfault.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	hung := make(chan struct{})
	patience := time.AfterFunc(time.Minute, func() {
		close(hung)
		_ = program.Process.Signal(unix.SIGQUIT)
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if damage, ok := strings.CutPrefix(lines.Text(), damaged); ok {
			r.damage = append(r.damage, damage)
		} else if r.acked, err = strconv.ParseUint(lines.Text(), 10, 64); err != nil {
			t.Errorf("the program says %q", lines.Text())
		}
		if done == 0 && r.acked == until {
			_ = program.Process.Kill()
		}
	}
	_ = program.Wait()
	if !patience.Stop() {
		<-hung
		r.hung = true
	}
	r.said = said.String()
	mu.Lock()
	defer mu.Unlock()
	r.counts = maps.Clone(r.counts)
	return r
}

// stands checks that a store holds what was done up to a step, or the step under way, too.
func stands(t *testing.T, dir string, acked uint64) error {
	t.Helper()
	model := memory.New()
	do := func(step uint64) {
		if err := load(model, step)(model); err != nil {
			t.Fatal(err)
		}
	}
	for n := range acked {
		do(n + 1)
	}
	forks.Lock()
	s, err := Open(testOptions(t, dir))
	forks.Unlock()
	if err != nil {
		return err
	}
	if err = compare(s, model); err != nil && acked < failSteps {
		if do(acked + 1); compare(s, model) == nil {
			err = nil
		}
	}
	return errors.Join(err, s.Close())
}

// meets has the program meet a fault, on a copy of what it did up to a step.
func (f fault) meets(t *testing.T, begin string, done uint64) {
	dir := copied(t, begin)
	r := failing(t, dir, done, failSteps, f)
	if r.hung {
		t.Error("the program neither went on nor ended")
	}
	if len(r.damage) > 0 && !strings.HasPrefix(f.kind, "read ") {
		t.Errorf("it took the store for damaged: %s", r.damage)
	}
	if err := stands(t, dir, r.acked); err != nil {
		t.Errorf("what was acknowledged up to step %d is not there: %v", r.acked, err)
	}
	if t.Failed() {
		t.Logf("the program said:\n%.20000s", r.said)
	}
}

// TestACallThatFails has one system call on the store fail, of a process that does all that a store
// is for. Whatever it is, the process ends or goes on, and what it acknowledged is there when the
// store is opened again. With TROUPE_FAILING=all it tries every kind of call, early, late and in
// between, which takes an hour.
func TestACallThatFails(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs a process for each injected fault")
	}
	killed := t.TempDir()
	done := failing(t, killed, 0, failKilled, fault{}).acked
	if done != failKilled {
		t.Fatalf("the program ended after step %d", done)
	}
	all := lossy
	if os.Getenv("TROUPE_FAILING") == "all" {
		all = faults(t, killed, done)
	}
	for _, f := range all {
		t.Run(f.String(), func(t *testing.T) {
			t.Parallel()
			f.meets(t, killed, done)
		})
	}
}

// lossy are faults that lost something once, and others that end the program.
var lossy = []fault{
	// the tables of a compaction that was not on the list were gone, and those before it, too
	{kind: "fsync MANIFEST", number: 2, errno: unix.EIO},
	{kind: "fsync MANIFEST", number: 3, errno: unix.EIO},
	// a compaction had the error of its table forgotten
	{kind: "open N.sst", number: 8, errno: unix.EMFILE},
	// the log of a memtable came back when what it held was deleted
	{kind: "munmap N.mem", number: 2, errno: unix.ENOMEM},
	{kind: "pwrite commit-N.log", number: 9, errno: unix.EIO},
	{kind: "ftruncate N.mem", number: 2, errno: unix.ENOSPC},
}

// TestAnOpeningThatFails has a call fail while a store is opened and closed, which an earlier fault
// has left. With TROUPE_FAILING=all it tries all calls, once each.
func TestAnOpeningThatFails(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs a process for each injected fault")
	}
	killed := t.TempDir()
	done := failing(t, killed, 0, failKilled, fault{}).acked
	before := lossy[:1]
	if os.Getenv("TROUPE_FAILING") == "all" {
		before = lossy
	}
	for _, f := range before {
		left := copied(t, killed)
		acked := failing(t, left, done, failSteps, f).acked
		all := []fault{{kind: "getdents N", number: 31, errno: unix.EIO}}
		if os.Getenv("TROUPE_FAILING") == "all" {
			all = nil
			for kind, n := range failing(t, copied(t, left), acked, acked, fault{}).counts {
				for number := range n {
					all = append(all, fault{kind: kind, number: number + 1, errno: errnoOf(kind)})
				}
			}
		}
		for _, second := range all {
			t.Run(f.String()+"_and_"+second.String(), func(t *testing.T) {
				t.Parallel()
				dir := copied(t, left)
				if r := failing(t, dir, acked, acked, second); r.hung || len(r.damage) > 0 && !strings.HasPrefix(second.kind, "read ") {
					t.Errorf("hung: %v; taken for damaged: %v", r.hung, r.damage)
				}
				if err := stands(t, dir, acked); err != nil {
					t.Errorf("what was acknowledged up to step %d is not there: %v", acked, err)
				}
			})
		}
	}
}

// TestAnEndThatCannotBeRead has the disk not read what was written last. In the newest file of the
// value log Badger looks for its end, through a map: the process would end at every start. The
// store is found to be damaged, and whole when the disk reads again. The log ahead of it matters
// only if the store was not closed, and not if a start was interrupted since.
func TestAnEndThatCannotBeRead(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(testOptions(t, dir))
	if err != nil {
		t.Fatal(err)
	}
	at := storage.Position{Index: 10, Term: 5}
	a := storage.Append{State: storage.State{RaftGroup: 9, Replica: 1, Term: 5, Start: at, Last: storage.Position{Index: 11, Term: 5}}}
	a.Entries = []*raftpb.Entry{entry(a.State, 100_000)}
	if err := errors.Join(s.WriteNode(storage.Node{NodeID: 3}), s.Write([]storage.Append{a}), s.Close()); err != nil {
		t.Fatal(err)
	}
	log := fault{kind: "read commit-N.log", number: 1, errno: unix.EIO}
	for _, c := range []struct {
		fault
		ends, damaged bool
	}{
		{log, false, false},
		// a start that ends when it has noted that the store is open
		{fault{kind: "open N.vlog", number: 1, errno: unix.EMFILE}, true, false}, {log, false, false},
		{fault{kind: "read N.vlog", number: 1, errno: unix.EIO}, true, true}, {},
	} {
		r := failing(t, dir, 1, 1, c.fault)
		if ended := strings.Contains(r.said, "ended:"); r.hung || ended != c.ends || (len(r.damage) > 0) != c.damaged {
			t.Errorf("%v: hung: %v, taken for damaged: %v\n%s", c.fault, r.hung, r.damage, r.said)
		}
	}
}

// TestALogThatWasNeverThereIsNotMissed has a store that was closed do without a log, for one of its
// files cannot be made. Nothing lies in the other one, which is as it was: when the process is
// killed, the next one does not miss what the disk cannot read there.
func TestALogThatWasNeverThereIsNotMissed(t *testing.T) {
	s, states := begun(t)
	dir := dirOf(s)
	first := filepath.Join(dir, segmentNames[0])
	if err := errors.Join(s.Close(), os.Remove(first), os.Mkdir(first, 0o700)); err != nil {
		t.Fatal(err)
	}
	s, err := Open(testOptions(t, dir))
	if err != nil || s.segments != nil {
		t.Fatalf("%v, or there is a log", err)
	}
	grow(t, s, states, 10)
	says := map[string][]byte{"NODE": nil, "FLOOR": nil} // which a killed process leaves as they are
	for name := range says {
		if says[name], err = os.ReadFile(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(s.Close(), os.Remove(first)); err != nil {
		t.Fatal(err)
	}
	for name, was := range says {
		if err := os.WriteFile(filepath.Join(dir, name), was, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r := failing(t, dir, 1, 1, fault{kind: "read commit-N.log", number: 1, errno: unix.EIO})
	if r.hung || len(r.damage) > 0 || strings.Contains(r.said, "ended:") {
		t.Errorf("hung: %v, taken for damaged: %v\n%s", r.hung, r.damage, r.said)
	}
}

// faults returns those that the program can meet.
func faults(t *testing.T, begin string, done uint64) (all []fault) {
	only := regexp.MustCompile(os.Getenv("TROUPE_FAILING_ONLY"))
	counts := failing(t, copied(t, begin), done, failSteps, fault{}).counts
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		n := counts[kind]
		for number := 1; number <= n; number += 1 + number/8 {
			for _, always := range []bool{false, true} {
				if f := (fault{kind, number, always, errnoOf(kind)}); only.MatchString(f.String()) {
					all = append(all, f)
				}
			}
		}
	}
	return all
}
