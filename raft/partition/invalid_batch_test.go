package partition

import (
	"bytes"
	"encoding/binary"
	"slices"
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
		"transactional without producer": {
			batches: withAttributes(newBatch(), 0x10),
			want:    kerr.InvalidTxnState,
		},
		"control without producer": {batches: withAttributes(newBatch(), 0x30), want: kerr.InvalidTxnState},
		"non-marker control batch": {batches: control, want: kerr.InvalidRecord},
		"oversized batch":          {batches: huge, want: kerr.MessageTooLarge},
		"oversized request": {
			batches: bytes.Repeat(
				batch.Build([]batch.Record{{Value: make([]byte, MaxBatchBytes/2)}}), 2),
			want: kerr.MessageTooLarge,
		},
		"plain then transactional batch": {
			batches: append(newBatch(), transactional...),
			want:    kerr.InvalidRecord,
		},
		"nothing": {batches: nil, want: kerr.InvalidRecord},
	} {
		_, err := s.p.Stage(test.batches, StageOptions{AppendTime: -1})
		if !isKafkaError(err, test.want) {
			t.Errorf("%s: got error %v, want %v", name, err, test.want)
		}
	}

	if entries := s.p.TakeStagedEntries(); len(entries) > 0 {
		t.Fatalf("%d entries were staged, want 0", len(entries))
	}

	// A batch just below the limit is accepted, and the rejections have consumed no offsets.
	full := batch.Build([]batch.Record{{Value: make([]byte, MaxBatchBytes-len(newBatch())-16)}})
	at, err := s.p.Stage(full, StageOptions{AppendTime: -1})
	if err != nil {
		t.Fatalf("batch of %d bytes (limit %d) was rejected: %v", len(full), MaxBatchBytes, err)
	}
	if at.BaseOffset != 0 {
		t.Fatalf("offset of the first accepted batch = %v, want 0", at.BaseOffset)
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
		retained = append(retained, b.BaseOffset())
		rest = after
	}
	if want := []int64{1, 2, 3, 4}; !slices.Equal(retained, want) {
		t.Fatalf("got retained offsets %v, want %v", retained, want)
	}
}
