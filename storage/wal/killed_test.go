package wal

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/memory"
)

// TestKilledAtAnyMoment kills a process again and again, while it writes, reads, tidies, closes the
// store and opens it, and compares what is then there with a model: it holds all that was
// acknowledged, and of the write under way all or nothing.
func TestKilledAtAnyMoment(t *testing.T) {
	rounds := 4
	if n, err := strconv.Atoi(os.Getenv("TROUPE_KILL_ROUNDS")); err == nil {
		rounds = n
	}
	dir, model, done := t.TempDir(), memory.New(), uint64(0)
	for round := range rounds {
		acked := killedAfter(t, dir, done, round%2*(30+rand.IntN(60)))
		for done < acked {
			done++
			perform(t, model, done)
		}
		for look, open := range []func() (*Store, error){
			func() (*Store, error) { return Inspect(dir) },
			func() (*Store, error) { return Open(testOptions(t, dir)) },
		} {
			_, missing := os.Stat(filepath.Join(dir, "MANIFEST"))
			if missing != nil && done == 0 && look == 0 {
				continue // it was killed before there was a store to look at
			}
			s, err := open()
			if err != nil {
				t.Fatalf("round %d, after step %d: %v", round, done, err)
			}
			if before := compare(s, model); before != nil && done == acked {
				done++
				perform(t, model, done)
				if err := compare(s, model); err != nil {
					t.Fatalf("round %d: the store is neither at step %d: %v\nnor at step %d: %v", round, acked, before, done, err)
				}
			} else if before != nil {
				t.Fatalf("round %d: what is looked at is at step %d, and what is opened is not: %v", round, done, before)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if done < 50 {
		t.Errorf("%d steps were done: the test shows nothing", done)
	}
	t.Logf("%d steps", done)
}

// killDir and killStep tell the test binary that it is to be killed: where to write, and how much
// was done there already.
const killDir, killStep = "TROUPE_COMMITLOG_KILL_DIR", "TROUPE_COMMITLOG_KILL_STEP"

// killedAfter runs the child for so many steps, or not even until the store is open, kills it a
// little later, and returns its last step that was acknowledged.
func killedAfter(t *testing.T, dir string, done uint64, effects int) uint64 {
	t.Helper()
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), killDir+"="+dir, killStep+"="+strconv.FormatUint(done, 10))
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	if !lines.Scan() { // it begins
		t.Fatal("the child said nothing")
	}
	kill := func() {
		time.AfterFunc(time.Duration(rand.IntN(100_000))*time.Microsecond, func() { _ = child.Process.Kill() })
	}
	if effects == 0 {
		kill()
	}
	for lines.Scan() {
		if effects--; effects == 0 {
			kill()
		}
		if done, err = strconv.ParseUint(lines.Text(), 10, 64); err != nil {
			t.Errorf("the child says %q", lines.Text())
		}
	}
	if err := child.Wait(); child.ProcessState.Exited() {
		t.Fatalf("the child ended by itself: %v", err)
	}
	return done
}

// untilKilled is the child.
func untilKilled(dir string) {
	die := func(err error) {
		if err != nil {
			fmt.Fprintln(os.Stderr, "the child:", err)
			os.Exit(1)
		}
	}
	done, err := strconv.ParseUint(os.Getenv(killStep), 10, 64)
	die(err)
	model := memory.New()
	for n := range done {
		die(next(model, n+1)(model))
	}
	fmt.Println("begun")
	o := badger.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler), Fatal: die, ValueLogBytes: 64 << 20}
	s, err := Open(o)
	die(err)
	for {
		done++
		do := next(model, done)
		die(do(s))
		die(do(model))
		fmt.Println(done)
		switch rand.IntN(400) {
		case 0:
			die(s.Close())
			s, err = Open(o)
			die(err)
		case 1:
			_ = s.Usage()
		case 2, 3, 4:
			_, err := s.Reclaim()
			die(err)
		case 5, 6, 7, 8:
			die(compare(s, model))
		}
	}
}

func perform(t *testing.T, model *memory.Store, step uint64) {
	t.Helper()
	if err := next(model, step)(model); err != nil {
		t.Fatalf("step %d: %v", step, err)
	}
}

// next returns what is done in a step, which follows from its number and from what the model holds.
func next(model *memory.Store, step uint64) func(storage.Store) error {
	random := rand.New(rand.NewPCG(step, 7))
	if step == 1 || random.IntN(12) == 0 {
		n := storage.Node{NodeID: 3, Incarnation: 7 + step/1000, Peers: map[storage.NodeID]storage.Run{}}
		for id := range storage.NodeID(4 + step/500%4*40) {
			n.Peers[id] = storage.Run{Incarnation: 1 << 63, ID: 1 << 63, Number: 3, DurableVersion: step << 40}
		}
		return func(s storage.Store) error { return s.WriteNode(n) }
	}
	held, _ := model.Replicas()
	var all []storage.Append
	for r := range storage.ReplicaID(4) {
		if random.IntN(3) == 0 || r == 0 {
			all = append(all, changed(model, held, r+1, step, random))
		}
	}
	return func(s storage.Store) error { return s.Write(all) }
}

// changed returns an append to the replica in a place, which is another one after each removal.
func changed(model *memory.Store, held []storage.State, place storage.ReplicaID, step uint64, random *rand.Rand) storage.Append {
	at := slices.IndexFunc(held, func(s storage.State) bool { return s.Replica%4 == place%4 })
	if at < 0 {
		for model.IsRemoved(place) {
			place += 4
		}
		p := storage.Position{Index: 10, Term: step}
		return storage.Append{State: storage.State{RaftGroup: 9, Replica: place, Term: step, Start: p, Last: p}, Checkpoint: checkpoint(p, 0)}
	}
	state := held[at]
	c, _ := model.Checkpoint(state.Replica)
	state.Term = step
	a := storage.Append{}
	grow := func(from, n uint64, size int) {
		for i := range n {
			state.Last = storage.Position{Index: from + i, Term: step}
			a.Entries = append(a.Entries, entry(state, size+int(i%9)))
		}
	}
	term := func(index uint64) storage.Position {
		if index == state.Start.Index {
			return state.Start
		}
		e, err := model.Entries(state.Replica, index, index+1, 1)
		if err != nil {
			panic(err)
		}
		return storage.Position{Index: index, Term: e[0].GetTerm()}
	}
	between := func(lo, hi uint64) uint64 { return lo + random.Uint64N(hi-lo+1) }
	switch k := random.IntN(100); {
	case k < 60:
		grow(state.Last.Index+1, between(1, 5), []int{0, 40, 400, 1100, 6000}[random.IntN(5)])
	case k < 68:
		grow(between(c.Index, state.Last.Index)+1, between(1, 5), 100)
	case k < 73:
		grow(state.Last.Index+1, between(100, 900), 20)
	case k < 75:
		grow(state.Last.Index+1, 2, []int{largeEntryBytes - 1, maxRecordBytes}[k%2]) // logged or bypassing
	case k < 80:
		state.Last = term(between(c.Index, state.Last.Index))
	case k < 85:
		state.Vote = step
	case k < 96:
		p := term(between(c.Index, state.Last.Index))
		state.Start = term(between(state.Start.Index, p.Index))
		a.Checkpoint = checkpoint(p, random.IntN(3000))
	case k < 99:
		p := storage.Position{Index: state.Last.Index + between(0, 5), Term: step}
		state.Start, state.Last, a.Checkpoint = p, p, checkpoint(p, 10)
		state.Generation += uint32(random.IntN(2))
	default:
		a.Remove = true
	}
	a.State = state
	return a
}

func checkpoint(p storage.Position, size int) *storage.Checkpoint {
	return &storage.Checkpoint{Position: p, Conf: &raftpb.ConfState{Voters: []uint64{1, p.Index}}, Machine: make([]byte, size)}
}

// compare returns what a store holds that the model does not, or the other way round.
func compare(s, model storage.Store) error {
	n, err := s.Node()
	m, err2 := model.Node()
	if !errors.Is(err, err2) || err == nil && !reflect.DeepEqual(n, m) {
		return fmt.Errorf("the node is %.200v, %v, want %.200v, %v", n, err, m, err2)
	}
	if bad := s.SuspectReplicas(); len(bad) > 0 {
		return fmt.Errorf("suspect: %v", slices.Collect(maps.Values(bad)))
	}
	is, err := s.Replicas()
	want, _ := model.Replicas()
	if err != nil || !slices.Equal(is, want) {
		return fmt.Errorf("the replicas are %+v, %v, want %+v", is, err, want)
	}
	for _, state := range want {
		if err := compareReplica(s, model, state); err != nil {
			return fmt.Errorf("replica %d: %w", state.Replica, err)
		}
	}
	return nil
}

func compareReplica(s, model storage.Store, state storage.State) error {
	c, err := s.Checkpoint(state.Replica)
	d, _ := model.Checkpoint(state.Replica)
	if err != nil || c.Position != d.Position || !proto.Equal(c.Conf, d.Conf) || len(c.Machine) != len(d.Machine) {
		return fmt.Errorf("the checkpoint is %v, %v, want %v", c, err, d)
	}
	if state.Last == state.Start {
		return nil
	}
	lo, hi := state.Start.Index+1, state.Last.Index+1
	got, err := s.Entries(state.Replica, lo, hi, 1<<40)
	want, _ := model.Entries(state.Replica, lo, hi, 1<<40)
	if err != nil || len(got) != len(want) {
		return fmt.Errorf("%d entries, %v, want %d", len(got), err, len(want))
	}
	for i := range want {
		g, w := got[i], want[i]
		if g.GetIndex() != w.GetIndex() || g.GetTerm() != w.GetTerm() || !bytes.Equal(g.Data, w.Data) {
			return fmt.Errorf("entry %d is %.90v, want %.90v", want[i].GetIndex(), got[i], want[i])
		}
	}
	return nil
}
