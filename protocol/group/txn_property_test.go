package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// told is an offset that somebody was told to have committed, in the order of the log.
type told struct {
	partition int32
	at        int64
	by        int64 // the producer in whose open transaction it is; 0 if it counts
}

// Whatever happens to producers, groups and coordinators: what stands is the last offset that was
// committed outside of transactions or in one that was, and an offset is unstable while, and only
// while, a transaction with it is open.
func TestTransactionsAreAllOrNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newScript()
		var log []told
		epochs := map[int64]int16{}
		steps := rapid.IntRange(1, 40).Draw(t, "steps")
		for i := range steps {
			producer, partition := rapid.Int64Range(1, 3).Draw(t, "producer"), rapid.Int32Range(0, 1).Draw(t, "partition")
			switch rapid.IntRange(0, 9).Draw(t, "what") {
			case 0, 1:
				s.commitAt(t, partition, int64(i))
				log = append(log, told{partition, int64(i), 0})
			case 2, 3, 4, 5:
				s.pend(t, producer, epochs[producer], partition, int64(i))
				log = append(log, told{partition, int64(i), producer})
			case 6, 7:
				commit := rapid.Bool().Draw(t, "commit")
				epochs[producer]++
				s.coordinator.EndTransaction(marker(producer, epochs[producer], commit), 2, func(err *kerr.Error) {
					if err != nil {
						t.Fatalf("the end of producer %d: %v", producer, err)
					}
				})
				log = ended(log, producer, commit)
			case 8:
				s.restart()
			case 9:
				s.coordinator.Delete("g", func(*kerr.Error) {})
				log = nil
			}
			s.flushWrites()
			if err := s.holds(log); err != nil {
				t.Fatal(err)
			}
			if err := s.checkReplay(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// ended settles what a producer's transaction has in the log.
func ended(log []told, producer int64, commit bool) (left []told) {
	for _, o := range log {
		if o.by == producer {
			o.by = 0
			if !commit {
				continue
			}
		}
		left = append(left, o)
	}
	return left
}

// holds compares what is fetched with what was told.
func (s *script) holds(log []told) error {
	for _, f := range s.coordinator.Fetch("g", "t", s.topicID("t"), []int32{0, 1}) {
		want, unstable := int64(-1), false
		for _, o := range log {
			if o.partition == f.Partition && o.by == 0 {
				want = o.at
			}
			unstable = unstable || o.partition == f.Partition && o.by != 0
		}
		if f.Offset != want || f.Unstable != unstable {
			return fmt.Errorf("partition %d: %+v, want %d, unstable %t; told %+v", f.Partition, f, want, unstable, log)
		}
	}
	return nil
}

func (s *script) commitAt(t *rapid.T, partition int32, at int64) {
	s.coordinator.Commit(s.now, newCommitRequest("", -1, "t", partition, at), s.lookupTopic, func(r kmsg.Response) {
		if code := r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatal(kerr.ErrorForCode(code))
		}
	})
}

func (s *script) pend(t *rapid.T, producer int64, epoch int16, partition int32, at int64) {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	rt, rp := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	rt.Topic, rp.Partition, rp.Offset = "t", partition, at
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

func marker(producer int64, epoch int16, commit bool) batch.Marker {
	return batch.Marker{ProducerID: producer, ProducerEpoch: epoch, CoordinatorEpoch: 1, Commit: commit}
}
