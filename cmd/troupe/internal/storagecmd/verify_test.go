package storagecmd

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/web/httpapi"
	store "github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/restoremark"
)

// testAppends returns appends for two replicas, with payloads that are easy to locate on disk.
func testAppends() []store.Append {
	var all []store.Append
	for r := store.ReplicaID(1); r <= 2; r++ {
		start := store.Position{Index: 10, Term: 5}
		a := store.Append{
			State: store.State{
				RaftGroup: 7,
				Replica:   r,
				Term:      5,
				Start:     start,
				Last:      store.Position{Index: 60, Term: 5},
			},
			Checkpoint: &store.Checkpoint{Position: start, Conf: &raftpb.ConfState{Voters: []uint64{1}}},
		}
		for i := uint64(11); i <= 60; i++ {
			data := append(bytes.Repeat([]byte{byte(r), byte(i)}, 1000), "the end"...)
			a.Entries = append(a.Entries, &raftpb.Entry{Index: new(i), Term: new(uint64(5)), Data: data})
		}
		all = append(all, a)
	}
	return all
}

// newDataDir creates the data directory of a stopped node, with its entries in the value log.
func newDataDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	at := filepath.Join(dir, "store")
	if err := os.Mkdir(at, 0o700); err != nil {
		t.Fatal(err)
	}
	s, err := badger.Open(badger.Options{Dir: at, DisableExtents: true, Fatal: func(err error) { t.Fatal(err) }})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Write(testAppends()), s.Close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestVerifyOfflineIntactStore(t *testing.T) {
	var out, progress bytes.Buffer
	if err := VerifyOffline(t.Context(), newDataDir(t), &Report{Out: &out, Progress: &progress}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"replica 1 of Raft group 7: entries 11 to 60, 98.0 KiB, checkpoint at 10: OK\n",
		"2 replicas, 100 entries, 196.0 KiB read", "minimum expected store transaction 1, current 1",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output does not contain %q:\n%s", want, &out)
		}
	}
}

func TestVerifyOfflineReportsCorruption(t *testing.T) {
	dir := newDataDir(t)
	files, _ := filepath.Glob(filepath.Join(dir, "store", "*.vlog"))
	content, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(content, bytes.Repeat([]byte{2, 30}, 100))
	if at < 0 {
		t.Fatal("entry not found in the value log")
	}
	content[at] ^= 1
	if err := os.WriteFile(files[0], content, 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	err = VerifyOffline(t.Context(), dir, &Report{Out: &out, Progress: &out})
	if !errors.Is(err, ErrCorrupt) || !strings.Contains(out.String(), "replica 2") ||
		!strings.Contains(out.String(), "CORRUPT") {
		t.Fatalf("%v\n%s", err, &out)
	}
	if err := VerifyOffline(t.Context(), t.TempDir(), &Report{Out: &out, Progress: &out}); err == nil ||
		errors.Is(err, ErrCorrupt) {
		t.Fatalf("empty directory: got %v, want an error other than ErrCorrupt", err)
	}
}

func TestVerifyOnline(t *testing.T) {
	s := memory.New()
	if err := s.Write(testAppends()); err != nil {
		t.Fatal(err)
	}
	response := func() io.Reader {
		w := httptest.NewRecorder()
		httpapi.ServeVerification(t.Context(), w, s)
		return w.Body
	}
	var out bytes.Buffer
	if err := ReadOnlineResults(response(), &Report{Out: &out, Progress: &out}); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	s.CorruptEntry(1, 20)
	s.CorruptEntry(1, 33)
	out.Reset()
	err := ReadOnlineResults(response(), &Report{Out: &out, Progress: &out})
	if !errors.Is(err, ErrCorrupt) || !strings.Contains(out.String(), "entry 20 ") ||
		!strings.Contains(out.String(), "entry 33 ") ||
		!strings.Contains(out.String(), "replica 2 of Raft group 7: entries 11 to 60") {
		t.Fatalf("%v\n%s", err, &out)
	}
	if err := ReadOnlineResults(io.LimitReader(response(), 100), &Report{Out: &out, Progress: &out}); err == nil ||
		errors.Is(err, ErrCorrupt) {
		t.Fatalf("truncated response: got %v, want an error other than ErrCorrupt", err)
	}
}

func openStore(t *testing.T, dir string) *badger.Store {
	t.Helper()
	s, err := badger.Open(badger.Options{Dir: filepath.Join(dir, "store"), Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// MarkRestored reinstates an incarnation that the node had already abandoned.
func TestMarkRestoredRecoversIncarnation(t *testing.T) {
	dir := newDataDir(t)
	s := openStore(t, dir)
	initialMembers := map[store.NodeID]uint64{1: 10, 2: 20}
	abandoned := store.Node{
		NodeID:                  2,
		Incarnation:             21,
		RetiredIncarnation:      20,
		RetiredBootstrapMembers: initialMembers,
		Run:                     store.Run{Incarnation: 21, Number: 3},
		Peers:                   map[store.NodeID]store.Run{1: {Incarnation: 10, Number: 7, DurableVersion: 99}},
	}
	if err := errors.Join(s.WriteNode(abandoned), s.Close()); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	if err := MarkRestored(dir, &out); err != nil || !strings.Contains(out.String(), "node 2") {
		t.Fatalf("%v\n%s", err, &out)
	}
	s = openStore(t, dir)
	n, err := s.Node()
	states, failed := s.Replicas()
	if err := errors.Join(err, failed, s.Close()); err != nil {
		t.Fatal(err)
	}
	// The term must jump because a later backup of another node may contain later terms.
	for _, r := range states {
		if r.Term < 1000 || r.Last != (store.Position{Index: 60, Term: 5}) {
			t.Errorf("replica %d: got state %+v, want a higher term and an unchanged log", r.Replica, r)
		}
	}
	if !n.Rewound || len(states) != 2 {
		t.Errorf("got %d replicas and rewound=%v, want 2 and true", len(states), n.Rewound)
	}
	if n.Incarnation != 20 || n.RetiredIncarnation != 0 || !maps.Equal(n.BootstrapMembers, initialMembers) ||
		len(n.Peers)+len(n.RetiredBootstrapMembers) > 0 {
		t.Errorf("unexpected node record: %+v", n)
	}
	if err := MarkRestored(t.TempDir(), &out); err == nil {
		t.Error("MarkRestored accepted an empty directory")
	}
}

func TestMarkRestoredCountsMarks(t *testing.T) {
	dir := newDataDir(t)
	s := openStore(t, dir)
	if err := errors.Join(s.WriteNode(store.Node{NodeID: 1}), s.Close()); err != nil {
		t.Fatal(err)
	}

	for want := uint64(1); want <= 2; want++ {
		if err := MarkRestored(dir, io.Discard); err != nil {
			t.Fatal(err)
		}
		if got, err := restoremark.Read(dir); err != nil || got.Count != want {
			t.Errorf("got %+v, %v; want the count %d", got, err, want)
		}
	}
}

func TestMarkRestoredVariesTermBetweenRestores(t *testing.T) {
	terms := make(map[uint64]bool)
	for range 4 { // Two restores can choose the same term by chance.
		dir := newDataDir(t)
		s := openStore(t, dir)
		err := errors.Join(s.WriteNode(store.Node{NodeID: 1}), s.Close(), MarkRestored(dir, io.Discard))
		if err != nil {
			t.Fatal(err)
		}
		s = openStore(t, dir)
		states, err := s.Replicas()
		if err := errors.Join(err, s.Close()); err != nil {
			t.Fatal(err)
		}
		terms[states[0].Term] = true
	}
	if len(terms) == 1 {
		t.Errorf("all restores of the same data reached one term: %v", terms)
	}
}
