package partition

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// newPopulatedReplica returns a partition with several producers, epochs and segments, and a trim.
func newPopulatedReplica(t tester) *singleReplica {
	s := newSingleReplica(t, Limits{})
	s.p.segments.targetBytes = 100
	for i := range int32(12) {
		s.commit(batchSpec{producer: int64(i % 3), seq: i / 3, time: int64(i) * 1000, records: 1})
	}
	s.becomeLeader(9)
	s.commit(plainBatch("x"))
	s.trim(5)
	return s
}

func TestSnapshotRoundTrip(t *testing.T) {
	s := newPopulatedReplica(t)

	p := restoredCopy(t, s.p)

	if got := p.HighWatermark(); got != 13 {
		t.Errorf("high watermark = %v, want 13", got)
	}
	if got := p.Start(); got != 5 {
		t.Errorf("log start = %v, want 5", got)
	}
	if got := p.End(); got != 13 {
		t.Errorf("log end = %v, want 13", got)
	}
	if got := p.MaxTimestamp(); got != 11000 {
		t.Errorf("maximum timestamp = %v, want 11000", got)
	}
	if got := p.Reclaimable(); got != s.p.Reclaimable() {
		t.Errorf("reclaimable index = %v, want %v", got, s.p.Reclaimable())
	}

	// An empty snapshot restores the initial state.
	for _, empty := range [][]byte{nil, {}} {
		if err := p.Restore(empty); err != nil {
			t.Fatal(err)
		}
		if got := p.HighWatermark(); got != 0 {
			t.Errorf("high watermark after an empty snapshot = %v, want 0", got)
		}
		if got := p.End(); got != 0 {
			t.Errorf("log end after an empty snapshot = %v, want 0", got)
		}
		if got, want := p.Snapshot(), New(Limits{}).Snapshot(); !bytes.Equal(got, want) {
			t.Errorf("state after an empty snapshot = %x, want %x", got, want)
		}
	}
}

// A restored replica reaches the same state after every later entry, including producer expiration
// and segment boundaries.
func TestRestoredReplicaAppliesIdentically(t *testing.T) {
	proptest.Check(t, longtest.Size(10, 100), func(t *rapid.T) {
		s := newSingleReplica(t, Limits{})
		s.p.segments.targetBytes = 150

		// Build a log, and record the snapshot at each index.
		states := [][]byte{nil, nil}
		recordState := func() { states = append(states, s.p.Snapshot()) }
		now := int64(0)
		for range 50 + uniformByte.Draw(t, "entries") {
			now += int64(uniformByte.Draw(t, "pause") / 32)
			s.commit(batchSpec{producer: int64(len(states)), time: now, padding: uniformByte.Draw(t, "padding")})
			recordState()
			if s.advanceClock(now, 80) {
				recordState()
			}
			if uniformByte.Draw(t, "trim") < 10 {
				s.trim(s.p.start + 1)
				recordState()
			}
		}

		// Replay the log from a random snapshot.
		from := 2 + uniformByte.Draw(t, "from")*(len(s.log)-2)/256
		restored := New(Limits{})
		if err := restored.Restore(states[from]); err != nil {
			t.Fatal(err)
		}
		for i := restored.index + 1; i <= uint64(len(s.log)); i++ {
			if err := restored.Append(i, s.terms[i-1], s.log[i-1]); err != nil {
				t.Fatal(err)
			}
			if _, err := restored.Apply(i, s.terms[i-1], s.log[i-1]); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(restored.Snapshot(), states[i]) {
				t.Fatalf("replica restored at index %d diverged at index %d", from, i)
			}
		}
	})
}

func TestRestoreDiscardsUncommittedTail(t *testing.T) {
	s := newPopulatedReplica(t)
	snapshot := s.p.Snapshot()
	s.stage(plainBatch("not committed"))
	s.propose()

	if err := s.p.Restore(snapshot); err != nil {
		t.Fatal(err)
	}

	if got := s.p.End(); got != 13 {
		t.Errorf("log end = %v, want 13", got)
	}
}

func TestRestoreRejectsMalformedSnapshot(t *testing.T) {
	valid := newPopulatedReplica(t).p.Snapshot()
	for n := 1; n < len(valid); n++ {
		if New(Limits{}).Restore(valid[:n]) == nil {
			t.Fatalf("snapshot truncated to %d of %d bytes was accepted", n, len(valid))
		}
	}

	if New(Limits{}).Restore(append(bytes.Clone(valid), 0)) == nil {
		t.Fatal("snapshot with a trailing byte was accepted")
	}

	if New(Limits{}).Restore([]byte{snapshotVersion + 1, 0}) == nil {
		t.Fatal("unknown snapshot version was accepted")
	}
}

func FuzzRestore(f *testing.F) {
	f.Add(newPopulatedReplica(f).p.Snapshot())
	f.Add([]byte{snapshotVersion})
	f.Fuzz(func(t *testing.T, b []byte) {
		p := New(Limits{})
		if p.Restore(b) != nil || len(b) == 0 {
			return
		}
		restoredCopy(t, p)
	})
}

func FuzzAppend(f *testing.F) {
	for _, data := range newPopulatedReplica(f).log {
		f.Add(data)
	}
	f.Add(append([]byte{KindCompactionEnd, entryVersion}, make([]byte, HeaderBytes-2)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		p := New(Limits{})
		if p.Append(1, 1, data) != nil {
			return
		}

		// Only Apply can check a compaction entry, because it depends on the applied state.
		h, _, _ := ParseHeader(data)
		mayFail := h.Kind == KindRetained || h.Kind == KindCompactionEnd
		if _, err := p.Apply(1, 1, data); err != nil && !mayFail {
			t.Fatalf("Apply rejected an entry that Append accepted: %v", err)
		}
		if got := p.HighWatermark(); got < 0 {
			t.Fatalf("high watermark = %d, want at least 0", got)
		}
	})
}
