package partition

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// withAttributes sets b's attributes in place and updates its CRC.
func withAttributes(b batch.Batch, set byte) batch.Batch {
	b[22] = set
	b.SetCRC()
	return b
}

// Stage rejects invalid batches from any caller and stages nothing.
func TestStageRejectsInvalidBatches(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.becomeLeader(1)
	newBatch := func() batch.Batch { return batch.Build([]batch.Record{{Key: []byte("k"), Value: []byte("v")}}) }
	transactional := withAttributes(newBatch(), 0x10)
	transactional.SetProducer(7, 0, 0)
	control := withAttributes(newBatch(), 0x30)
	control.SetProducer(7, 0, -1)
	huge := batch.Build([]batch.Record{{Value: make([]byte, MaxBatchBytes)}})
	for name, test := range map[string]struct {
		batches []byte
		want    *kerr.Error
	}{
		"transactional without producer": {withAttributes(newBatch(), 0x10), kerr.InvalidTxnState},
		"control without producer":       {withAttributes(newBatch(), 0x30), kerr.InvalidTxnState},
		"non-marker control batch":       {control, kerr.InvalidRecord},
		"oversized batch":                {huge, kerr.MessageTooLarge},
		"oversized request": {bytes.Repeat(
			batch.Build([]batch.Record{{Value: make([]byte, MaxBatchBytes/2)}}), 2), kerr.MessageTooLarge},
		"plain then transactional batch": {append(newBatch(), transactional...), kerr.InvalidRecord},
		"nothing":                        {nil, kerr.InvalidRecord},
	} {
		if _, err := s.p.Stage(test.batches, StageOptions{AppendTime: -1}); err == nil || err.Kafka != test.want {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
	if entries := s.p.TakeStagedEntries(); len(entries) > 0 {
		t.Fatalf("%d entries were staged", len(entries))
	}
	full := batch.Build([]batch.Record{{Value: make([]byte, MaxBatchBytes-len(newBatch())-16)}})
	if at, err := s.p.Stage(full, StageOptions{AppendTime: -1}); err != nil || at.BaseOffset != 0 {
		t.Fatalf("batch of %d bytes (limit %d) was rejected: %v", len(full), MaxBatchBytes, err)
	}
	if _, err := s.p.StageEntry(make([]byte, MaxBatchBytes+HeaderBytes+1)); err == nil {
		t.Fatal("oversized compaction entry was accepted")
	}
}

// newUnreadableBatch returns a gzip batch with a valid CRC and the given malformed payload.
func newUnreadableBatch(offset int64, payload []byte) batch.Batch {
	b := append(append(batch.Batch{}, batch.Build([]batch.Record{{}})[:batch.HeaderBytes]...), payload...)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	b = withAttributes(b, 1)
	b.SetBaseOffset(offset)
	return b
}

// The log may contain undecodable batches. Compaction retains them, and even their readable
// records supersede nothing.
func TestCompactorRetainsUnreadableBatches(t *testing.T) {
	keyed := func(offset int64, key, value string) batch.Batch {
		b := batch.Build([]batch.Record{{Key: []byte(key), Value: []byte(value)}})
		b.SetBaseOffset(offset)
		return b
	}
	half, err := batch.Build([]batch.Record{{Key: []byte("b"), Value: []byte("lost")}}).Recompress(1)
	if err != nil {
		t.Fatal(err)
	}
	all := []batch.Batch{
		keyed(0, "a", "old"), keyed(1, "b", "kept"), newUnreadableBatch(2, []byte("no gzip")),
		newUnreadableBatch(3, append(half.Payload(), "and more"...)), keyed(4, "a", "new"),
	}
	s := NewCompactor(CompactionPlan{Upto: 5, Tombstones: -1}, 1<<20)
	for _, b := range all {
		if err := s.indexDirtyBatch(b); err != nil {
			t.Fatalf("index batch %d: %v", b.BaseOffset(), err)
		}
	}
	for _, b := range all {
		if _, err := s.CompactBatch(b); err != nil {
			t.Fatalf("compact batch %d: %v", b.BaseOffset(), err)
		}
	}
	var retained []int64
	for rest := Payload(s.Finish()[0]); len(rest) > 0; {
		b, after, _ := batch.Next(rest)
		retained, rest = append(retained, b.BaseOffset()), after
	}
	if want := []int64{1, 2, 3, 4}; len(retained) != len(want) || retained[0] != 1 || retained[1] != 2 ||
		retained[2] != 3 || retained[3] != 4 {
		t.Fatalf("got retained offsets %v, want %v", retained, want)
	}
}
