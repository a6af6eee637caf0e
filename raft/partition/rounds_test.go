package partition

import (
	"encoding/binary"
	"fmt"
	"math/rand"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// A log with many times more keys than a cleaning remembers is cleaned as any other: however often
// all of them are written anew it keeps to a few times what is live, cleanings write no more than
// producers do, and who reads it sees the last value of each key.
func TestALogOfMoreKeysThanAreRemembered(t *testing.T) {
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
			t.Fatalf("%d bytes are kept after %d records, %d are live", retained, (i+1)*perBatch, live)
		}
	}
	if written > 2*produced {
		t.Errorf("cleanings wrote %d bytes, producers %d", written, produced)
	}
	seen := map[string]string{}
	for _, r := range decodeRecords(t, s.visibleBatches()) {
		seen[string(r.Key)] = string(r.Value)
	}
	if fmt.Sprint(seen) != fmt.Sprint(latest) {
		t.Errorf("%d keys are seen, of %d, or not their last values", len(seen), len(latest))
	}
}

// All keys have their round, and no round remembers more of them than it may.
func TestRoundsGoThroughAllKeys(t *testing.T) {
	const keys, limit = 1000, 64
	r := newOffsetMap(limit)
	seen := map[keyDigest]int{}
	for rounds := 1; ; rounds++ {
		for again := range 2 {
			for i := range int64(keys) {
				k := digestKey(binary.AppendVarint(nil, i))
				if before, known := r.put(k, int64(again)*keys+i); known && before != i {
					t.Fatalf("key %d was seen at %d, and it is said to have been at %d", i, i, before)
				}
				if len(r.latest) > limit {
					t.Fatalf("%d keys are remembered", len(r.latest))
				}
			}
		}
		for k, at := range r.latest {
			if seen[k]++; at < keys {
				t.Fatalf("the last place of a key is said to be %d", at)
			}
		}
		if r.isLastRound() {
			if len(seen) != keys || rounds > 2*keys/limit {
				t.Fatalf("%d keys had their round, in %d rounds", len(seen), rounds)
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
