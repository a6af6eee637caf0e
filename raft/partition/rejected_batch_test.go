package partition

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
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
		if len(s.p.rejected) > 0 {
			t.Errorf("%s: rejections were not cleared: %v", name, s.p.rejected)
		}
	}
}

// A producer may restart with a new epoch or at sequence 0. The number of tracked rejections is
// bounded.
func TestRejectedBatchAllowsProducerRestart(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for _, b := range []batchSpec{{producer: 1}, {producer: 2, epoch: 1, seq: 9}} {
		s.p.RecordRejection(batchSpec{producer: b.producer, seq: 5}.batch())
		s.stage(b)
	}

	for id := range int64(10 * maxRejectedBatches) {
		s.p.RecordRejection(batchSpec{producer: 100 + id}.batch())
	}
	if got := len(s.p.rejected); got != maxRejectedBatches {
		t.Errorf("tracked rejections = %v, want %v", got, maxRejectedBatches)
	}
	if s.p.findRejected(100) >= 0 {
		t.Error("the oldest rejection was not evicted")
	}

	s.commit(batchSpec{producer: 99 + 10*maxRejectedBatches})
	if len(s.p.rejected) != maxRejectedBatches-1 {
		t.Errorf("got %d rejections after a retry, want %d", len(s.p.rejected), maxRejectedBatches-1)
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
		s.p.ExpireRejectedBatches(now)
		if now == start && s.p.findRejected(abandoned.producer) < 0 {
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

// Eviction follows staging order, not producer ID.
func TestRejectedBatchesEvictOldest(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for id := range int64(2 * maxRejectedBatches) {
		s.stage(batchSpec{producer: 1000 - id})
	}

	s.p.BecomeFollower()

	if latest := 1000 - int64(2*maxRejectedBatches-1); s.p.findRejected(latest) < 0 {
		t.Errorf("got rejections %v, want them to include the latest producer, %d", s.p.rejected, latest)
	}
	if s.p.findRejected(1000) >= 0 {
		t.Errorf("got rejections %v, want the oldest producer, 1000, to be evicted", s.p.rejected)
	}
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

// All producers of a recreated topic retry in rotation, after others that never return.
func TestEmptyLogAcceptsMoreProducersThanItTracks(t *testing.T) {
	const producers = 2000
	s := newSingleReplica(t, Limits{})
	send := func(producer int64) (accepted bool) {
		_, err := s.p.Stage(batchSpec{producer: producer, seq: 5}.batch(), StageOptions{AppendTime: -1})
		return err == nil
	}
	for vanished := range int64(maxRejectedBatches) {
		send(producers + vanished)
	}

	accepted := 0
	for range 2 {
		for producer := range int64(producers) {
			if send(producer) {
				accepted++
			}
		}
	}

	if accepted == 0 {
		t.Error("no producer's retry was accepted")
	}
}
