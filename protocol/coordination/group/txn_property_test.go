package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// modelOffset is an acknowledged offset commit in the model log.
type modelOffset struct {
	partition  int32
	offset     int64
	producerID int64 // owner of the open transaction, or 0 once committed
}

// Across failovers and deletions, Fetch returns the last offset committed directly or by a
// committed transaction. An offset is unstable exactly while an open transaction includes it.
func TestTransactionalOffsetsAreAtomic(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		s := newScript()
		var log []modelOffset
		epochs := map[int64]int16{}
		steps := rapid.IntRange(1, 40).Draw(t, "steps")
		for i := range steps {
			producer, partition :=
				rapid.Int64Range(1, 3).Draw(t, "producer"), rapid.Int32Range(0, 1).Draw(t, "partition")
			switch rapid.IntRange(0, 9).Draw(t, "operation") {
			case 0, 1:
				s.mustCommit(t, partition, int64(i))
				log = append(log, modelOffset{partition, int64(i), 0})
			case 2, 3, 4, 5:
				s.mustCommitInTransaction(t, producer, epochs[producer], partition, int64(i))
				log = append(log, modelOffset{partition, int64(i), producer})
			case 6, 7:
				commit := rapid.Bool().Draw(t, "commit")
				epochs[producer]++
				s.coordinator.EndTransaction(newMarker(producer, epochs[producer], commit), 2, func(err *kerr.Error) {
					if err != nil {
						t.Fatalf("ending the transaction of producer %d: %v", producer, err)
					}
				})
				log = applyMarker(log, producer, commit)
			case 8:
				s.restart()
			case 9:
				s.coordinator.Delete("g", func(*kerr.Error) {})
				log = nil
			}
			s.flushWrites()
			if err := s.checkOffsets(log); err != nil {
				t.Fatal(err)
			}
			if err := s.checkReplay(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// applyMarker commits or discards the producer's pending offsets in the model log.
func applyMarker(log []modelOffset, producer int64, commit bool) (remaining []modelOffset) {
	for _, o := range log {
		if o.producerID == producer {
			o.producerID = 0
			if !commit {
				continue
			}
		}
		remaining = append(remaining, o)
	}
	return remaining
}

// checkOffsets compares the fetched offsets with the model log.
func (s *script) checkOffsets(log []modelOffset) error {
	for _, f := range s.coordinator.Fetch("g", "t", s.topicID("t"), []int32{0, 1}) {
		want, unstable := int64(-1), false
		for _, o := range log {
			if o.partition == f.Partition && o.producerID == 0 {
				want = o.offset
			}
			unstable = unstable || o.partition == f.Partition && o.producerID != 0
		}
		if f.Offset != want || f.Unstable != unstable {
			return fmt.Errorf("partition %d: got %+v, want offset %d and unstable=%t; model: %+v",
				f.Partition, f, want, unstable, log)
		}
	}
	return nil
}

func (s *script) mustCommit(t *rapid.T, partition int32, offset int64) {
	s.coordinator.Commit(s.now, newCommitRequest("", -1, "t", partition, offset), s.lookupTopic, func(r kmsg.Response) {
		if code := r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatal(kerr.ErrorForCode(code))
		}
	})
}

func (s *script) mustCommitInTransaction(t *rapid.T, producer int64, epoch int16, partition int32, offset int64) {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	rt, rp := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	rt.Topic, rp.Partition, rp.Offset = "t", partition, offset
	rt.Partitions = append(rt.Partitions, rp)
	r.Version, r.Group, r.ProducerID, r.ProducerEpoch, r.Topics = 5, "g", producer, epoch, append(r.Topics, rt)
	a, err := s.coordinator.BeginTxnCommit(r)
	if err != nil {
		t.Fatal(err)
	}
	s.coordinator.CommitInTransaction(s.now, r, a, s.lookupTopic, func(r kmsg.Response) {
		if code := r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatal(kerr.ErrorForCode(code))
		}
	})
}

func newMarker(producer int64, epoch int16, commit bool) batch.Marker {
	return batch.Marker{ProducerID: producer, ProducerEpoch: epoch, CoordinatorEpoch: 1, Commit: commit}
}
