package wal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// toggleBitAfter flips a bit after the first occurrence of text in the matching files.
func toggleBitAfter(t *testing.T, dir, pattern, text string) {
	t.Helper()
	paths, _ := files.List(dir, pattern)
	for _, path := range paths {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()

		data := make([]byte, 1<<20)
		_, _ = f.Read(data)
		if before, after, found := bytes.Cut(data, []byte(text)); found {
			if _, err := f.WriteAt([]byte{after[0] ^ 1}, int64(len(before)+len(text))); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%s does not contain %q", pattern, text)
}

// expectSalvageable checks the indexes of the entries that OpenDamaged finds for replica 1.
func expectSalvageable(t *testing.T, dir, want string, endUnknown bool) {
	t.Helper()
	d, err := OpenDamaged(dir, func(int) {})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()

	var got []uint64
	r := d.Replicas[1]
	err = r.Scan(0, func(e *raftpb.Entry) error {
		if bytes.HasPrefix(e.Data, fmt.Appendf(nil, "replica 1, entry %d; ", e.GetIndex())) {
			got = append(got, e.GetIndex())
		}
		return nil
	})

	if err != nil {
		t.Errorf("scan replica 1: %v", err)
	}
	if fmt.Sprint(got) != want {
		t.Errorf("salvageable entries = %v, want %s", got, want)
	}
	if r.EndUnknown != endUnknown {
		t.Errorf("EndUnknown = %t with entries %v, want %t", r.EndUnknown, got, endUnknown)
	}
}

func TestStartupPreservesWALAroundCorruptRecord(t *testing.T) {
	s, states := newTestStore(t)
	for range 3 {
		appendToAll(t, s, states, 100)
	}

	tests := []struct {
		name          string
		corrupt       string
		irreplaceable bool
		endUnknown    bool
		want          string
	}{
		{name: "middle of the only copy", corrupt: "entry 12", irreplaceable: true, want: "[11 13]"},
		{name: "end of the only copy", corrupt: "entry 13", irreplaceable: true, endUnknown: true, want: "[11 12]"},
		{name: "middle of a replaceable copy", corrupt: "entry 12", endUnknown: true, want: "[11 13]"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			o := testOptions(t, crashImage(t, s))
			o.Irreplaceable = test.irreplaceable
			toggleBitAfter(t, o.Dir, "wal-*", test.corrupt)

			started, err := Open(o)
			if err == nil {
				err = errors.Join(started.eraseSegments(), started.Close())
			}

			if errors.Is(err, storage.ErrCorrupt) != test.irreplaceable {
				t.Errorf("got error %v, want ErrCorrupt = %t", err, test.irreplaceable)
			}
			expectSalvageable(t, o.Dir, test.want, test.endUnknown)
		})
	}
}

func TestSkippedWALRecordsRemainUntilReplicaIsRemoved(t *testing.T) {
	s, states := newTestStore(t)
	appendToAll(t, s, states, 100)
	if err := s.WriteNode(storage.Node{NodeID: 3, Incarnation: 8}); err != nil { // flushes the WAL
		t.Fatal(err)
	}
	appendToAll(t, s, states, 100)
	dir := crashImage(t, s)

	restart := func(appends ...storage.Append) {
		s, err := Open(testOptions(t, dir))
		if err != nil {
			t.Fatal(err)
		}
		if suspect := s.SuspectReplicas(); len(suspect) != 1 || suspect[1] == nil {
			t.Errorf("got suspect replicas %v, want replica 1", suspect)
		}

		// Erasure cannot complete while a replica is suspect.
		err = errors.Join(s.Write(appends), s.Erase(t.Context()))
		if err != nil && len(appends) > 0 {
			t.Errorf("remove the suspect replica and erase: %v", err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}

	for _, want := range []string{"[12]", "[11 12]"} { // The second round restores the file.
		toggleBitAfter(t, dir, "*.vlog", "replica 1, entry 11")
		restart()
		expectSalvageable(t, dir, want, false)
	}

	restart(storage.Append{State: states[0], Remove: true})
	if left, _ := files.List(dir, unreplayedPrefix+"*"); len(left) > 0 {
		t.Errorf("erasure left the segments %v, want none", left)
	}
}

func TestSalvageDetectsLossOfSkippedWrites(t *testing.T) {
	s, states := newTestStore(t)
	appendToAll(t, s, states, 100)
	if err := s.WriteNode(storage.Node{NodeID: 3, Incarnation: 8}); err != nil { // flushes the WAL
		t.Fatal(err)
	}
	for range 2 {
		appendToAll(t, s, states, 100)
	}
	dir := crashImage(t, s)

	// A start with a corrupt value log skips the replica's WAL records, and retains their segments.
	toggleBitAfter(t, dir, "*.vlog", "replica 1, entry 11")
	openAndVerify(t, dir, 100)
	toggleBitAfter(t, dir, "*.vlog", "replica 1, entry 11")

	for corrupt, want := range map[string]string{"entry 12": "[11 13]", "entry 13": "[11 12]"} {
		toggleBitAfter(t, dir, unreplayedPrefix+"*", corrupt)
		expectSalvageable(t, dir, want, corrupt == "entry 13")

		d, err := OpenDamaged(dir, func(int) {})
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Close(); err != nil {
			t.Errorf("corrupt %s: close: %v", corrupt, err)
		}
		if !d.Replicas[1].Inferred {
			t.Errorf("corrupt %s: replica 1 has Inferred = false, want true", corrupt)
		}
		if d.Replicas[2].Inferred {
			t.Errorf("corrupt %s: the intact replica 2 has Inferred = true, want false", corrupt)
		}
		if problems := d.Problems(); len(problems) != 1 {
			t.Errorf("corrupt %s: got problems %q, want one", corrupt, problems)
		}

		toggleBitAfter(t, dir, unreplayedPrefix+"*", corrupt)
	}

	expectSalvageable(t, dir, "[11 12 13]", false)
}

func TestCloseReturnsAfterCorruptValueHeader(t *testing.T) {
	s, states := newTestStore(t)
	c := &storage.Checkpoint{Position: states[0].Last, Conf: &raftpb.ConfState{}, Machine: make([]byte, 1000)}
	if err := errors.Join(s.Write([]storage.Append{{State: states[0], Checkpoint: c}}),
		s.WriteNode(storage.Node{NodeID: 3, Incarnation: 8})); err != nil { // flushes the WAL
		t.Fatal(err)
	}

	f, err := os.OpenFile(files.Newest(s.dir, "*.vlog"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	// At any offset, the pattern decodes to lengths above 16,000.
	_, err = f.WriteAt(bytes.Repeat([]byte{0xff, 0x7f}, 2000), 20)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}

	if _, err := s.Checkpoint(1); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("Checkpoint returned %v, want ErrCorrupt", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
