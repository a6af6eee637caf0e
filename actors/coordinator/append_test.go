package coordinator

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// splitBatches returns the batches in chunk.
func splitBatches(t *testing.T, chunk logreader.Chunk) (all []batch.Batch) {
	t.Helper()
	for rest := []byte(chunk); len(rest) > 0; {
		b, after, ok := batch.Next(rest)
		if !ok {
			t.Fatal("truncated batch")
		}
		all, rest = append(all, b), after
	}
	return all
}

// The producer fields of a write survive encoding and replay.
func TestBuildBatchPreservesProducer(t *testing.T) {
	record := []coordination.Record{{Key: []byte("k"), Value: []byte("v")}}
	for _, p := range []coordination.Producer{
		coordination.NoProducer,
		{ID: 0, Epoch: 0, Transactional: true},
		{ID: 7, Epoch: 3, Transactional: true, Control: true},
	} {
		b := buildBatch([]*coordination.Write{{Producer: p, Records: record}}, 5)
		sum := b.CRC()
		if b.SetCRC(); b.CRC() != sum {
			t.Errorf("%+v: invalid batch checksum", p)
		}
		if got := producerOf(b); got != p || b.BaseSequence() != -1 || b.BaseTimestamp() != 5 {
			t.Errorf("%+v is written as %+v, sequence %d", p, got, b.BaseSequence())
		}
	}
}
