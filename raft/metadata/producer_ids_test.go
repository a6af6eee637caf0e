package metadata

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// Clusters with identical configurations, and copies of their state, reserve disjoint blocks.
func TestProducerIDBlocksDifferBetweenClusters(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var blocks []int64
	reserve := func(h *fixture) {
		for range 10 {
			blocks = append(blocks, h.apply(ProducerIDBlockCommand(random.Uint64())).FirstProducerID)
		}
	}

	for range 10 {
		original := newFixture(t, 1)
		original.mustApply(BarrierCommand())
		reserve(original)
		copied := &fixture{t: t, m: mustRestore(t, original.m.Snapshot()), index: original.index}
		reserve(original)
		reserve(copied)
	}

	slices.Sort(blocks)
	next := int64(minProducerID) // Lower IDs are left to Kafka.
	for _, first := range blocks {
		if first < next || first >= 1<<53 {
			t.Fatalf("a block begins at %d, want an ID from %d to 2^53", first, next)
		}
		next = first + ProducerIDBlockSize
	}
}

func TestProducerIDGapsDoNotOverflow(t *testing.T) {
	h := newFixture(t, 1)
	h.mustApply(Command{AllocateProducerIDs: &AllocateProducerIDs{Count: contiguousProducerIDs}})

	result := h.apply(ProducerIDBlockCommand(math.MaxUint64))

	if result.FirstProducerID != contiguousProducerIDs {
		t.Errorf("got first producer ID %v, want %v", result.FirstProducerID, contiguousProducerIDs)
	}
}
