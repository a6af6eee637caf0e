package partition

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// After a new producer's first batch is rejected, its second batch must not be accepted before the
// retry.
func TestRejectedBatchBlocksLaterSequences(t *testing.T) {
	const id = 7
	first, second := batchSpec{producer: id, records: 3}, batchSpec{producer: id, seq: 3}
	for name, reject := range map[string]func(*singleReplica){
		"producer limit": func(s *singleReplica) {
			s.stage(batchSpec{producer: 1})
			_, err := s.p.Stage(first.batch(), StageOptions{AppendTime: -1, MaxProducers: 1})
			if err != ErrTooManyProducers {
				t.Fatalf("got %v, want ErrTooManyProducers", err)
			}
		},
		"rejected by replica": func(s *singleReplica) { s.p.RecordRejection(first.batch()) },
		"proposal dropped": func(s *singleReplica) {
			s.stage(first)
			s.stage(second)
			s.p.TakeStagedEntries()
			s.p.DiscardStagedEntries()
		},
		"leader change": func(s *singleReplica) {
			s.stage(first)
			s.p.BecomeFollower()
			s.becomeLeader(2)
		},
		"both batches rejected": func(s *singleReplica) {
			s.p.RecordRejection(first.batch())
			s.p.RecordRejection(second.batch())
		},
	} {
		s := newSingleReplica(t, Limits{})
		s.seedLog()
		reject(s)

		_, err := s.p.Stage(second.batch(), StageOptions{AppendTime: -1})
		if !isKafkaError(err, kerr.OutOfOrderSequenceNumber) {
			t.Errorf("%s: got %v for the second batch, want OUT_OF_ORDER_SEQUENCE_NUMBER", name, err)
		}

		// The retry unblocks the second batch.
		at := s.stage(first)
		if next := s.stage(second); next.BaseOffset != at.EndOffset {
			t.Errorf("%s: offset of the second batch = %d, want %d", name, next.BaseOffset, at.EndOffset)
		}
		if len(s.p.rejected.entries) > 0 {
			t.Errorf("%s: rejections were not cleared: %v", name, s.p.rejected)
		}
	}
}

// A producer may restart with a new epoch or at sequence 0.
func TestRejectedBatchAllowsProducerRestart(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for _, b := range []batchSpec{{producer: 1}, {producer: 2, epoch: 1, seq: 9}} {
		s.p.RecordRejection(batchSpec{producer: b.producer, seq: 5}.batch())
		s.stage(b)
	}
}

// A rejection expires if the batch is never retried, because it was abandoned or acknowledged by
// another leader. Each retry renews it.
func TestRejectedBatchExpires(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.seedLog()
	abandoned, retried := batchSpec{producer: 7, seq: 5}, batchSpec{producer: 8, seq: 5}
	s.p.RecordRejection(abandoned.batch())

	const start = int64(1_700_000_000_000)
	now := start
	for range 4 {
		s.p.RecordRejection(retried.batch())
		s.expireRejections(now)
		if now == start && s.try(batchSpec{producer: 7, seq: 6}) == nil {
			t.Error("rejection expired immediately")
		}
		now += minProducerExpirationMS / 2
	}

	s.stage(batchSpec{producer: 7, seq: 6})
	if _, err := s.p.Stage(batchSpec{producer: 8, seq: 6}.batch(), StageOptions{AppendTime: -1}); err == nil {
		t.Error("second batch was accepted while the first is being retried")
	}
}

// An expired producer's duplicate is never staged, so its rejection must not block later batches.
func TestRejectedDuplicateIsNotTracked(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.seedLog()
	first, second := batchSpec{producer: 7, seq: 5}, batchSpec{producer: 7, seq: 6}
	at := s.commit(first)
	s.advanceClock(1000, 100)
	s.commit(batchSpec{producer: 8})
	s.advanceClock(2000, 100)
	if s.p.producers[7] != nil {
		t.Fatal("producer did not expire")
	}

	s.p.RecordRejection(first.batch())
	if again := s.stage(first); again.BaseOffset != at.BaseOffset {
		t.Errorf("original is at %+v, but its duplicate is at %+v", at, again)
	}

	s.p.RecordRejection(second.batch())
	if _, err := s.p.Stage(batchSpec{producer: 7, seq: 7}.batch(), StageOptions{AppendTime: -1}); err == nil {
		t.Error("third batch was accepted before the second")
	}
	s.stage(second)
}

// try stages a batch and returns its error.
func (s *singleReplica) try(b batchSpec) *protocol.Error {
	_, err := s.p.Stage(b.batch(), StageOptions{AppendTime: -1})
	return err
}

func (s *singleReplica) expireRejections(now int64) {
	s.p.ExpireRejectedBatches(func() int64 { return now })
}

// seedLog commits a record without a producer ID, after which unknown producers may start at any
// sequence.
func (s *singleReplica) seedLog() { s.commit(plainBatch("seed")) }

// On an empty log, a sequence above 0 may continue a deleted topic, or may follow a batch that was
// rejected before the replica existed. Only the retry of the oldest batch is accepted.
func TestEmptyLogAcceptsOnlyOldestBatch(t *testing.T) {
	type send struct {
		epoch    int16
		sequence int32
		want     *kerr.Error
	}
	retry := kerr.RequestTimedOut

	for name, sends := range map[string][]send{
		"recreated topic": {
			{sequence: 5, want: retry}, {sequence: 6, want: retry},
			{sequence: 5}, {sequence: 6},
		},
		"first batch of a new producer is missing": {
			{sequence: 1, want: retry}, {sequence: 2, want: retry},
			{sequence: 0}, {sequence: 1}, {sequence: 2},
		},
		"first batch for a recreated topic is missing": {
			{sequence: 6, want: retry},
			{sequence: 5, want: retry}, {sequence: 6, want: retry},
			{sequence: 5}, {sequence: 6},
		},
		"same sequence in a new epoch": {
			{sequence: 1, want: retry},
			{epoch: 1, sequence: 1, want: retry},
			{epoch: 1, sequence: 0},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSingleReplica(t, Limits{})

			for i, send := range sends {
				b := batchSpec{producer: 7, epoch: send.epoch, seq: send.sequence}.batch()
				var got *kerr.Error
				if _, err := s.p.Stage(b, StageOptions{AppendTime: -1}); err != nil {
					got = err.Kafka
				}

				if got != send.want {
					t.Fatalf("batch %d with sequence %d: got %v, want %v", i, send.sequence, got, send.want)
				}
			}
		})
	}
}

// Another producer's first record must not let a batch overtake those that the empty log rejected.
func TestEmptyLogRejectionOutlastsFirstRecord(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	if _, err := s.p.Stage(batchSpec{producer: 7, seq: 1}.batch(), StageOptions{AppendTime: -1}); err == nil {
		t.Fatal("sequence 1 was accepted by an empty log")
	}
	s.seedLog()

	_, err := s.p.Stage(batchSpec{producer: 7, seq: 2}.batch(), StageOptions{AppendTime: -1})
	if !isKafkaError(err, kerr.OutOfOrderSequenceNumber) {
		t.Fatalf("sequence 2: got %v, want OUT_OF_ORDER_SEQUENCE_NUMBER", err)
	}

	for seq := range int32(3) {
		s.stage(batchSpec{producer: 7, seq: seq})
	}
	s.stage(batchSpec{producer: 8, seq: 5})
}

// Each producer's first accepted batch is its oldest, and all producers succeed, even if they
// outnumber the tracked rejections.
func TestManyRejectedProducersPreserveOrder(t *testing.T) {
	const producers = 5 * MaxRejectedBatches
	const pipelined = 3

	for name, c := range map[string]struct {
		oldest int32
		reject func(*singleReplica, batchSpec)
	}{
		"recreated topic": {oldest: 5, reject: func(s *singleReplica, b batchSpec) { s.try(b) }},
		"new producers":   {reject: func(s *singleReplica, b batchSpec) { s.p.RecordRejection(b.batch()) }},
		"expired producers": {
			oldest: 5, reject: func(s *singleReplica, b batchSpec) { s.p.RecordRejection(b.batch()) },
		},
		"leader change": {reject: func(s *singleReplica, b batchSpec) { s.stage(b) }},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSingleReplica(t, Limits{})
			for id := range int64(producers) {
				c.reject(s, batchSpec{producer: id, seq: c.oldest})
			}
			s.p.BecomeFollower()
			s.becomeLeader(2)
			s.seedLog()

			if got := len(s.p.rejected.entries); got > MaxRejectedBatches {
				t.Errorf("tracked rejections = %d, want at most %d", got, MaxRejectedBatches)
			}
			for id := range int64(producers) {
				if s.try(batchSpec{producer: id, seq: c.oldest + 1}) == nil {
					t.Fatalf("producer %d: the second batch was accepted before the retry of the first", id)
				}
			}

			// Each round frees the entries that the next producers need.
			stored := make(map[int64]int32)
			for range producers/MaxRejectedBatches + 1 {
				for id := range int64(producers) {
					for n := stored[id]; n < pipelined; n++ {
						if s.try(batchSpec{producer: id, seq: c.oldest + n}) != nil {
							continue
						}
						if n != stored[id] {
							t.Fatalf("producer %d: batch %d was accepted before batch %d", id, n, stored[id])
						}
						stored[id]++
					}
				}
			}
			for id := range int64(producers) {
				if stored[id] != pipelined {
					t.Fatalf("producer %d stored %d batches, want %d", id, stored[id], pipelined)
				}
			}
		})
	}
}

// A table that is full of producers that never return delays only unknown producers above sequence
// 0, and only for a bounded time.
func TestFullRejectionTableRecovers(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: 1})
	for vanished := range int64(MaxRejectedBatches + 1) {
		s.p.RecordRejection(batchSpec{producer: 100 + vanished}.batch())
	}
	now := int64(1_700_000_000_000)
	s.expireRejections(now)

	s.stage(batchSpec{producer: 1, seq: 1})
	s.stage(batchSpec{producer: 2})

	resumed := batchSpec{producer: 3, seq: 5}
	for range 2 {
		if err := s.try(resumed); !isKafkaError(err, kerr.RequestTimedOut) {
			t.Fatalf("unknown producer with a full table: got %v, want REQUEST_TIMED_OUT", err)
		}
	}

	// The evicted producers still cannot skip their first batch.
	now += fullTableLifetimeMS + 1
	s.expireRejections(now)
	for _, b := range []batchSpec{{producer: 100, seq: 1}, resumed} {
		if err := s.try(b); !isKafkaError(err, kerr.RequestTimedOut) {
			t.Fatalf("producer %d after the eviction: got %v, want REQUEST_TIMED_OUT", b.producer, err)
		}
	}
	s.stage(resumed)

	s.expireRejections(now + rejectionScanIntervalMS)
	s.expireRejections(now + rejectionScanIntervalMS + RejectionLifetimeMS + 1)
	s.stage(batchSpec{producer: 4, seq: 5})
}

// Installing a snapshot must not let a batch overtake a rejected one.
func TestRejectedBatchOutlastsSnapshot(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.seedLog()
	s.p.RecordRejection(batchSpec{producer: 7}.batch())

	if err := s.p.Restore(s.p.Snapshot()); err != nil {
		t.Fatal(err)
	}
	s.becomeLeader(2)

	if s.try(batchSpec{producer: 7, seq: 1}) == nil {
		t.Error("second batch was accepted before the retry of the first")
	}
	s.stage(batchSpec{producer: 7})
}

// In a recreated log, a producer that has only a marker may continue at any sequence, but must not
// skip a rejected batch.
func TestRejectedBatchAfterMarkerBlocksLaterSequences(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{marker: &batch.Marker{ProducerID: 7}})
	first := batchSpec{producer: 7, seq: 5, transactional: true}.batch()
	second := batchSpec{producer: 7, seq: 6, transactional: true}.batch()
	recreated := StageOptions{AppendTime: -1, LostSequences: true}
	s.p.RecordRejection(first)

	if _, err := s.p.Stage(second, recreated); err == nil {
		t.Fatal("second batch was accepted before the retry of the first")
	}
	for _, b := range []batch.Batch{first, second} {
		if _, err := s.p.Stage(b, recreated); err != nil {
			t.Errorf("retry of sequence %d: %v", b.BaseSequence(), err)
		}
	}
}
