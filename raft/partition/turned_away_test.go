package partition

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// What a new producer sent behind its first batch does not take that one's place when the first
// is refused and there is room again.
func TestNothingOvertakesAFirstBatchThatIsToBeSentAgain(t *testing.T) {
	const id = 7
	first, second := batchSpec{producer: id, records: 3}, batchSpec{producer: id, seq: 3}
	for name, refuse := range map[string]func(*singleReplica){
		"there is no room for its producer": func(s *singleReplica) {
			s.stage(batchSpec{producer: 1})
			if _, err := s.p.Stage(first.batch(), StageOptions{AppendTime: -1, MaxProducers: 1}); err != ErrTooManyProducers {
				t.Fatalf("it is not refused for want of room: %v", err)
			}
		},
		"its replica does not take it":   func(s *singleReplica) { s.p.RecordRejection(first.batch()) },
		"raft does not take it":          func(s *singleReplica) { s.stage(first); s.stage(second); s.p.TakeStagedEntries(); s.p.Unstage() },
		"another leads for a moment":     func(s *singleReplica) { s.stage(first); s.p.BecomeFollower(); s.becomeLeader(2) },
		"the second is refused, as well": func(s *singleReplica) { s.p.RecordRejection(first.batch()); s.p.RecordRejection(second.batch()) },
	} {
		s := newSingleReplica(t, Limits{})
		refuse(s)
		if _, err := s.p.Stage(second.batch(), StageOptions{AppendTime: -1}); err == nil || err.Kafka != kerr.OutOfOrderSequenceNumber {
			t.Errorf("%s: the second is the first that is taken: %v", name, err)
		}
		at := s.stage(first)
		if next := s.stage(second); next.BaseOffset != at.EndOffset {
			t.Errorf("%s: the first is at %+v, the second at %+v", name, at, next)
		}
		if len(s.p.rejected) > 0 {
			t.Errorf("%s: %v is remembered", name, s.p.rejected)
		}
	}
}

// Only what was behind it is held back: who has begun anew has a later epoch or begins at 0. What
// is remembered is little, whoever invents producers.
func TestWhoBeginsAnewNeedNotSendAgain(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for _, b := range []batchSpec{{producer: 1}, {producer: 2, epoch: 1, seq: 9}} {
		s.p.RecordRejection(batchSpec{producer: b.producer, seq: 5}.batch())
		s.stage(b)
	}
	for id := range int64(10 * maxRejectedBatches) {
		s.p.RecordRejection(batchSpec{producer: 100 + id}.batch())
	}
	if len(s.p.rejected) != maxRejectedBatches || s.p.findRejected(100) >= 0 {
		t.Errorf("%d are remembered", len(s.p.rejected))
	}
	s.commit(batchSpec{producer: 99 + 10*maxRejectedBatches})
	if len(s.p.rejected) != maxRejectedBatches-1 {
		t.Errorf("%d are remembered after one of them was taken", len(s.p.rejected))
	}
}

// A producer was told by another leader that its first batch is in the log, or gave it up. It does
// not send it here again, and is not refused for ever. One that still sends it is waited for.
func TestWhatDoesNotComeAgainIsNotWaitedForLong(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	gone, comes := batchSpec{producer: 7, seq: 5}, batchSpec{producer: 8, seq: 5}
	s.p.RecordRejection(gone.batch())
	now := int64(1_700_000_000_000)
	for range 4 {
		s.p.RecordRejection(comes.batch())
		if s.p.ExpireRejectedBatches(now); now == 1_700_000_000_000 && s.p.findRejected(7) < 0 {
			t.Error("it is forgotten at once")
		}
		now += minProducerExpirationMS / 2
	}
	s.stage(batchSpec{producer: 7, seq: 6})
	if _, err := s.p.Stage(batchSpec{producer: 8, seq: 6}.batch(), StageOptions{AppendTime: -1}); err == nil {
		t.Error("the second batch is taken before the first, which is still sent")
	}
}

// A batch that is in the log though its producer was forgotten is answered as a repetition, and not
// taken: what comes behind it does not wait for that.
func TestWhatIsInTheLogHoldsNothingBack(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	first, second := batchSpec{producer: 7, seq: 5}, batchSpec{producer: 7, seq: 6}
	at := s.commit(first)
	s.read(1000, 100)
	s.commit(batchSpec{producer: 8})
	s.read(2000, 100)
	if s.p.producers[7] != nil {
		t.Fatal("the producer is not forgotten")
	}
	s.p.RecordRejection(first.batch())
	if again := s.stage(first); again.BaseOffset != at.BaseOffset {
		t.Errorf("it is at %+v, and its repetition at %+v", at, again)
	}
	s.p.RecordRejection(second.batch())
	if _, err := s.p.Stage(batchSpec{producer: 7, seq: 7}.batch(), StageOptions{AppendTime: -1}); err == nil {
		t.Error("the third batch is taken before the second")
	}
	s.stage(second)
}

// Of more producers than are remembered those count that came last, whatever their ids.
func TestTheLatestThatAreLostAreRemembered(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for id := range int64(2 * maxRejectedBatches) {
		s.stage(batchSpec{producer: 1000 - id})
	}
	s.p.BecomeFollower()
	if latest := 1000 - int64(2*maxRejectedBatches-1); s.p.findRejected(latest) < 0 || s.p.findRejected(1000) >= 0 {
		t.Errorf("%v are remembered", s.p.rejected)
	}
}
