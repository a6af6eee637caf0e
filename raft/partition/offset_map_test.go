package partition

import (
	"errors"
	"fmt"
	"math/rand"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// With far more keys than the offset map holds, compaction still bounds space and write
// amplification and retains each key's latest value.
func TestCompactionWithMoreKeysThanLimit(t *testing.T) {
	const keys, perBatch, rewritten = 400, 10, 30
	s := newSingleReplica(t, Limits{Keys: 16})
	policy := basePolicy
	policy.Compact, policy.SegmentBytes = true, 1

	rng := rand.New(rand.NewSource(1))
	latest := map[string]string{}
	var live, produced, written int64 // bytes

	for i := range rewritten * keys / perBatch {
		all := make([]batch.Record, perBatch)
		for j := range all {
			key, value := fmt.Sprint("key ", rng.Intn(keys)), fmt.Sprint("value ", i, j)
			all[j] = batch.Record{Key: []byte(key), Value: []byte(value)}
			latest[key] = value
		}
		s.p.segments.targetBytes = 1
		b := batch.Build(all)
		s.commitBatch(b)
		produced += int64(len(b))
		live = max(live, int64(len(latest)*len(b)/perBatch))

		if c, due := s.p.PlanCompaction(policy, 0); due {
			for _, entry := range s.compact(c, 1000) {
				written += int64(len(entry))
				s.stageEntries([][]byte{entry})
			}
		}

		if retained := s.p.bytesAfter(segment{next: s.p.start}); i*perBatch > 2*keys && retained > 4*live {
			t.Fatalf("retained %d bytes after %d records, want at most 4x the %d live bytes",
				retained, (i+1)*perBatch, live)
		}
	}

	if written > 2*produced {
		t.Errorf("compaction wrote %d bytes, want at most 2x the %d produced", written, produced)
	}

	seen := map[string]string{}
	for _, r := range decodeRecords(t, s.visibleBatches()) {
		seen[string(r.Key)] = string(r.Value)
	}
	if fmt.Sprint(seen) != fmt.Sprint(latest) {
		t.Errorf("latest values = %v, want %v", seen, latest)
	}
}

// keyedLog returns a log with a clean and a dirty record for each key, and a plan that holds 64
// keys in memory.
func keyedLog(keys int64) (plan CompactionPlan, iterate BatchIterator, bytesRead *int64) {
	plan = CompactionPlan{Dirty: keys, Upto: 2 * keys, Keys: 64}
	log := make([]batch.Batch, plan.Upto)
	for offset := range plan.Upto {
		log[offset] = batch.Build([]batch.Record{{Key: fmt.Append(nil, offset%keys), Value: []byte("v")}})
		log[offset].SetBaseOffset(offset)
		plan.Bytes += int64(len(log[offset]))
	}
	bytesRead = new(int64)
	return plan, func(from, to int64, f func(batch.Batch) error) error {
		for _, b := range log[from:to] {
			*bytesRead += int64(len(b))
			if err := f(b); err != nil {
				return err
			}
		}
		return nil
	}, bytesRead
}

// testScratch counts reads and injects faults.
type testScratch struct {
	memoryScratch
	bytesRead int64
	onWrite   func(written []byte) error
}

func (s *testScratch) Write(b []byte) (int, error) {
	n, _ := s.memoryScratch.Write(b)
	return n, s.onWrite(s.Bytes()[s.Len()-n:])
}

func (s *testScratch) ReadAt(b []byte, offset int64) (int, error) {
	s.bytesRead += int64(len(b))
	return s.memoryScratch.ReadAt(b, offset)
}

func TestCompactionCostIsLinear(t *testing.T) {
	for _, keys := range []int64{64, 65, 640, 1920} {
		plan, iterate, bytesRead := keyedLog(keys)
		c := NewCompactor(plan, 1<<20)
		scratch := &testScratch{onWrite: func([]byte) error {
			if n := max(len(c.offsets), cap(c.sorter.buffer)); n > plan.Keys {
				t.Fatalf("%d keys are in memory, want at most %d", n, plan.Keys)
			}
			return nil
		}}
		c.Scratch = scratch

		if err := c.Scan(iterate); err != nil {
			t.Fatal(err)
		}

		// The output consists of exactly the dirty records.
		next := plan.Dirty
		err := c.Write(iterate, func(entry []byte) error {
			h, _, _ := ParseHeader(entry)
			for rest := Payload(entry); h.Kind == KindRetained && len(rest) > 0; next++ {
				var b batch.Batch
				b, rest, _ = batch.Next(rest)
				if b.BaseOffset() != next {
					t.Fatalf("%d keys: retained offset %d, want %d", keys, b.BaseOffset(), next)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatalf("%d keys: Write: %v", keys, err)
		}
		if next != plan.Upto {
			t.Fatalf("%d keys: end of the output = %v, want %v", keys, next, plan.Upto)
		}

		if *bytesRead > 2*plan.Bytes {
			t.Errorf("%d keys: read %d bytes of a %d-byte log, want at most two passes", keys, *bytesRead, plan.Bytes)
		}

		// Keys that exceed the memory limit are written to the scratch file and read once.
		want := plan.Upto * keyRefBytes
		if keys <= int64(plan.Keys) {
			want = 0
		}
		if got := int64(scratch.Len()); got != want {
			t.Errorf("%d keys: scratch bytes written = %v, want %v", keys, got, want)
		}
		if scratch.bytesRead != want {
			t.Errorf("%d keys: scratch bytes read = %v, want %v", keys, scratch.bytesRead, want)
		}
	}
}

func TestCompactionFailsOnScratchFaults(t *testing.T) {
	plan, iterate, _ := keyedLog(100)
	scan := func(onWrite func([]byte) error) error {
		c := NewCompactor(plan, 1<<20)
		c.Scratch = &testScratch{onWrite: onWrite}
		return c.Scan(iterate)
	}

	for i := range keyRefBytes {
		if err := scan(func(b []byte) error { b[i] ^= 1; return nil }); !errors.Is(err, errScratchCorrupt) {
			t.Errorf("bit flip in byte %d: got error %v, want %v", i, err, errScratchCorrupt)
		}
	}

	full := errors.New("disk full")
	if err := scan(func([]byte) error { return full }); !errors.Is(err, full) {
		t.Errorf("got error %v, want %v", err, full)
	}
}

func TestSparseBitsetStaysSmallWithOffsetGaps(t *testing.T) {
	s := sparseBitset{}
	for i := range int64(1000) {
		n := (i - 500) * 1_000_003
		s.add(n)

		if !s.has(n) {
			t.Fatalf("has(%d) = false after adding it", n)
		}
		for _, absent := range []int64{n + 1, n + 512} {
			if s.has(absent) {
				t.Fatalf("has(%d) = true after adding only %d", absent, n)
			}
		}
	}

	bytes := 0
	for _, page := range s {
		bytes += 8 * len(page)
	}
	if bytes > 128_000 {
		t.Errorf("1,000 distant offsets use %d bytes, want at most 128,000", bytes)
	}
}
