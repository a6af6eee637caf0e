package partition

import (
	"encoding/binary"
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
	policy.Compact = true
	rng := rand.New(rand.NewSource(1))
	latest, live := map[string]string{}, int64(0)
	produced, written := int64(0), int64(0)
	for i := range rewritten * keys / perBatch {
		all := make([]batch.Record, perBatch)
		for j := range all {
			key, value := fmt.Sprint("key ", rng.Intn(keys)), fmt.Sprint("value ", i, j)
			all[j], latest[key] = batch.Record{Key: []byte(key), Value: []byte(value)}, value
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
		t.Errorf("latest values differ: got %d keys, want %d", len(seen), len(latest))
	}
}

// Every key is in exactly one round, and no round exceeds the limit.
func TestOffsetMapRoundsCoverAllKeys(t *testing.T) {
	const keys, limit = 1000, 64
	r := newOffsetMap(limit)
	seen := map[keyDigest]int{}
	for rounds := 1; ; rounds++ {
		for pass := range 2 {
			for i := range int64(keys) {
				k := digestKey(binary.AppendVarint(nil, i))
				if before, known := r.put(k, int64(pass)*keys+i); known && before != i {
					t.Fatalf("key %d: want previous offset %d, got %d", i, i, before)
				}
				if len(r.latest) > limit {
					t.Fatalf("map has %d keys, exceeding the limit", len(r.latest))
				}
			}
		}
		for k, at := range r.latest {
			if seen[k]++; at < keys {
				t.Fatalf("got stale latest offset %d", at)
			}
		}
		if r.isLastRound() {
			if len(seen) != keys || rounds > 2*keys/limit {
				t.Fatalf("missing keys or too many rounds: %d keys in %d rounds", len(seen), rounds)
			}
			break
		}
		r.nextRound()
	}
	for k, n := range seen {
		if n != 1 {
			t.Fatalf("key %x was in %d rounds", k, n)
		}
	}
}
