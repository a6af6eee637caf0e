package partition

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// in is a batch of a transaction.
func in(producer int64, epoch int16, seq int32) batchSpec {
	return batchSpec{producer: producer, epoch: epoch, seq: seq, transactional: true, value: "x"}
}

// end commits or aborts a transaction by a marker.
func (s *singleReplica) end(producer int64, epoch int16, commit bool) (until int64) {
	s.t.Helper()
	until, err := s.p.StageMarker(batch.Marker{ProducerID: producer, ProducerEpoch: epoch, CoordinatorEpoch: 4, Commit: commit}, 0, 0, 10)
	if err != nil {
		s.t.Fatal(err)
	}
	s.propose()
	s.apply()
	return until
}

// The last stable offset is where the earliest open transaction begins, among those that are
// committed; it never goes back, and a trim takes it along.
func TestLastStable(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	stable := func(what string, want int64) {
		t.Helper()
		if got := s.p.LastStable(); got != want {
			t.Fatalf("%s: %d, want %d", what, got, want)
		}
	}
	s.commit(plainBatch("a"))
	stable("without transactions", 1)
	s.stage(in(1, 0, 0))
	s.propose()
	stable("one began and is not committed", 1)
	s.commit(in(2, 0, 0))
	s.commit(plainBatch("b"))
	stable("two are open", 1)
	s.end(1, 0, false)
	stable("the first is aborted", 2)
	s.trim(4)
	stable("the start is behind where the other began", 4)
	s.end(2, 0, true)
	stable("all have ended", 6)
	if got := s.p.Aborted(); len(got) != 1 || got[0] != (Aborted{1, 1, 4, 2}) {
		t.Fatalf("aborted are %+v", got)
	}
	if s.trim(5); len(s.p.Aborted()) != 0 {
		t.Fatalf("what was trimmed is remembered: %+v", s.p.Aborted())
	}
}

// The rules of Kafka's ProducerAppendInfo for markers, and those of KIP-890 and KAFKA-19999 for
// their repetition.
func TestMarkersThatAreOld(t *testing.T) {
	const id = 7
	for name, test := range map[string]struct {
		before  []batchSpec
		marker  batch.Marker
		version int8
		want    *kerr.Error
	}{
		"nobody is known":                 {nil, batch.Marker{}, 2, nil},
		"the end of the open one":         {[]batchSpec{in(id, 3, 0)}, batch.Marker{ProducerEpoch: 3}, 0, nil},
		"its end with the next epoch":     {[]batchSpec{in(id, 3, 0)}, batch.Marker{ProducerEpoch: 4}, 2, nil},
		"that again":                      {[]batchSpec{in(id, 3, 0), ended(id, 4)}, batch.Marker{ProducerEpoch: 4}, 2, nil},
		"that again, and the next began":  {[]batchSpec{in(id, 3, 0), ended(id, 4), in(id, 4, 0)}, batch.Marker{ProducerEpoch: 4}, 2, kerr.InvalidProducerEpoch},
		"of an epoch before":              {[]batchSpec{in(id, 3, 0)}, batch.Marker{ProducerEpoch: 2}, 0, kerr.InvalidProducerEpoch},
		"of a coordinator before":         {[]batchSpec{in(id, 3, 0), ended(id, 3), in(id, 3, 1)}, batch.Marker{ProducerEpoch: 3, CoordinatorEpoch: -1}, 0, kerr.TransactionCoordinatorFenced},
		"of the same coordinator":         {[]batchSpec{in(id, 3, 0), ended(id, 3), in(id, 3, 1)}, batch.Marker{ProducerEpoch: 3}, 0, nil},
		"of one that was idempotent only": {[]batchSpec{{producer: id, epoch: 3}}, batch.Marker{ProducerEpoch: 3}, 2, nil},
	} {
		for _, where := range []string{"staged", "in the log", "committed", "restored"} {
			s := newSingleReplica(t, Limits{})
			for _, b := range test.before {
				if _, err := (&host{p: s.p}).stage(b, 0); err != nil {
					t.Fatal(name, err)
				}
			}
			s.bring(where)
			test.marker.ProducerID = id
			_, err := s.p.StageMarker(test.marker, test.version, 0, 0)
			if (err == nil) != (test.want == nil) || err != nil && err.Kafka != test.want {
				t.Errorf("%s, %s: %v, want %v", name, where, err, test.want)
			}
		}
	}
}

// Who asks again for a marker waits for the one that is written.
func TestAMarkerIsWrittenOnce(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(in(7, 0, 0))
	m := batch.Marker{ProducerID: 7, ProducerEpoch: 1, CoordinatorEpoch: 4}
	for _, where := range []string{"staged", "in the log", "committed", "restored"} {
		until, err := s.p.StageMarker(m, 2, 0, 0)
		applied := where == "committed" || where == "restored"
		if err != nil || until != 2 && !(applied && until <= s.p.HighWatermark()) {
			t.Fatalf("%s: it is committed at %d: %v", where, until, err)
		}
		s.bring(where)
		if end := s.p.StagedEnd(); end != 2 {
			t.Fatalf("%s: the log ends at %d", where, end)
		}
	}
	m.ProducerID = 8
	if until, err := s.p.StageMarker(m, 2, 0, 0); err != nil || until != 0 {
		t.Fatalf("one for nobody is committed at %d: %v", until, err)
	}
}

// A producer may be forgotten while a marker for it is on its way: the leader has to know no more
// of it than the others.
func TestAMarkerForAProducerThatIsForgotten(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(in(7, 0, 0))
	s.end(7, 0, true)
	s.read(10_000, 1000)
	s.p.StageClock(20_000, 1000)
	if _, err := s.p.StageMarker(batch.Marker{ProducerID: 7, ProducerEpoch: 1}, 2, 0, 0); err == nil {
		t.Fatal("the marker is of an older coordinator")
	}
	if _, err := s.p.StageMarker(batch.Marker{ProducerID: 7, ProducerEpoch: 1, CoordinatorEpoch: 5}, 2, 0, 0); err != nil {
		t.Fatal(err)
	}
	s.propose()
	s.apply()
	if known := s.p.producer(7); known != s.p.producers[7] || known.hasSequences() || len(s.p.staged.producers) != 0 {
		t.Fatalf("the log says %+v, and the leader knows %+v", s.p.producers[7], known)
	}
}

// By version 1 a transaction has the partition and no batch in it. The marker of its first
// coordinator comes after that of the second, and in the middle of the next transaction.
func TestAnEarlierCoordinatorEndsNoLaterTransaction(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	mark := func(coordinator int32, commit bool) *protocol.Error {
		_, err := s.p.StageMarker(batch.Marker{ProducerID: 7, CoordinatorEpoch: coordinator, Commit: commit}, 0, 0, 0)
		s.propose()
		s.apply()
		return err
	}
	first := mark(6, false)
	s.commit(in(7, 0, 0))
	late := mark(5, false)
	if next := mark(6, true); first != nil || late == nil || next != nil || len(s.p.Aborted()) > 0 || s.p.OpenTransactions() > 0 {
		t.Fatalf("the markers are told %v, %v and %v; aborted: %+v", first, late, next, s.p.Aborted())
	}
}

func TestMarkersFillNoPartitionWithProducers(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for id := range int64(10) {
		if _, err := s.p.StageMarker(batch.Marker{ProducerID: id}, 0, 4, 0); err != nil {
			t.Fatal(err)
		}
	}
	s.propose()
	if s.apply(); s.p.Producers() != 4 {
		t.Fatalf("%d producers are remembered", s.p.Producers())
	}
}

// The producers that coordinators write offsets for may be many: those that have ended their
// transaction take nothing.
func TestCoordinatorsProducersAreForgotten(t *testing.T) {
	for _, where := range []string{"staged", "in the log", "committed", "restored"} {
		s := newSingleReplica(t, Limits{})
		for id := range int64(10) {
			s.stage(in(id, 0, -1))
			s.stage(ended(id, 1))
			if s.bring(where); s.p.producer(id) != nil {
				t.Fatalf("%s: producer %d is known", where, id)
			}
		}
		s.propose()
		if s.apply(); s.p.Producers() != 0 || s.p.OpenTransactions() != 0 || len(s.p.staged.producers) != 0 {
			t.Fatalf("%s: %d producers, %d staged", where, s.p.Producers(), len(s.p.staged.producers))
		}
	}
}

// ended is a marker, as if sent.
func ended(id int64, epoch int16) batchSpec {
	return batchSpec{producer: id, marker: &batch.Marker{ProducerID: id, ProducerEpoch: epoch}}
}

// What a producer may send in a transaction and around one.
func TestBatchesOfTransactions(t *testing.T) {
	const id = 7
	for name, test := range map[string]struct {
		before []batchSpec
		send   batchSpec
		want   *kerr.Error
		begins bool
	}{
		"the first of all":                       {nil, in(id, 0, 0), nil, true},
		"the second":                             {[]batchSpec{in(id, 0, 0)}, in(id, 0, 1), nil, false},
		"the first again":                        {[]batchSpec{in(id, 0, 0)}, in(id, 0, 0), nil, false},
		"the first again, after the end":         {[]batchSpec{in(id, 0, 0), ended(id, 0)}, in(id, 0, 0), nil, false},
		"the next with the same epoch":           {[]batchSpec{in(id, 0, 0), ended(id, 0)}, in(id, 0, 1), nil, true},
		"the next with another epoch":            {[]batchSpec{in(id, 0, 5), ended(id, 1)}, in(id, 1, 0), nil, true},
		"the next with another epoch, not at 0":  {[]batchSpec{in(id, 0, 5), ended(id, 1)}, in(id, 1, 6), kerr.OutOfOrderSequenceNumber, false},
		"late, of a transaction that has ended":  {[]batchSpec{in(id, 0, 0), ended(id, 1)}, in(id, 0, 1), kerr.InvalidProducerEpoch, false},
		"plain, while one is open":               {[]batchSpec{in(id, 0, 0)}, batchSpec{producer: id, seq: 1}, kerr.InvalidTxnState, false},
		"the next, before the marker":            {[]batchSpec{in(id, 0, 0)}, in(id, 1, 0), kerr.ConcurrentTransactions, true},
		"the second of the next, before it":      {[]batchSpec{in(id, 0, 0)}, in(id, 1, 1), kerr.ConcurrentTransactions, false},
		"a coordinator's, without numbers":       {[]batchSpec{in(id, 0, -1)}, in(id, 0, -1), nil, false},
		"a coordinator's in the next epoch":      {[]batchSpec{in(id, 0, -1), ended(id, 1)}, in(id, 1, -1), nil, true},
		"a coordinator's marker that ends it":    {[]batchSpec{in(id, 0, -1)}, ended(id, 0), nil, false},
		"a coordinator's marker of before":       {[]batchSpec{in(id, 1, -1)}, ended(id, 0), kerr.InvalidProducerEpoch, false},
		"a coordinator's marker of nobody known": {nil, ended(id, 0), nil, false},
	} {
		for _, where := range []string{"staged", "in the log", "committed", "restored"} {
			s := newSingleReplica(t, Limits{})
			s.commit(plainBatch("so that no offset is 0"))
			for _, b := range test.before {
				s.stage(b)
			}
			s.bring(where)
			b := test.send.batch()
			if got := s.p.BeginsTransaction(b); !b.Control() && got != test.begins {
				t.Errorf("%s, %s: begins a transaction: %v", name, where, got)
			}
			_, err := s.p.Stage(b, StageOptions{AppendTime: -1})
			if (err == nil) != (test.want == nil) || err != nil && err.Kafka != test.want {
				t.Errorf("%s, %s: %v, want %v", name, where, err, test.want)
			}
		}
	}
}

// By KIP-890 a producer numbers the batches of each transaction from 0: one that begins elsewhere
// has lost the first, and will send it again.
func TestATransactionBeginsAtZero(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	fresh := StageOptions{AppendTime: -1, RequireSequenceZero: true}
	if _, err := s.p.Stage(in(7, 0, 1).batch(), fresh); err == nil || err.Kafka != kerr.OutOfOrderSequenceNumber {
		t.Fatalf("the second batch of a transaction is taken before the first: %v", err)
	}
	if _, err := s.p.Stage(in(7, 0, 0).batch(), fresh); err != nil {
		t.Fatal(err)
	}
	if _, err := s.p.Stage(in(8, 0, 41).batch(), StageOptions{AppendTime: -1}); err != nil {
		t.Fatalf("one that does not number so is refused after it was forgotten: %v", err)
	}
}

// A producer with an open transaction is not forgotten however long it is silent, and the clock is
// not read again and again for its sake.
func TestOpenTransactionsAreRemembered(t *testing.T) {
	const expiration = 1000
	s := newSingleReplica(t, Limits{})
	s.commit(in(1, 0, 0))
	s.read(10_000, expiration)
	for now := int64(20_000); now < 90_000; now += 10_000 {
		if s.read(now, expiration) {
			t.Fatalf("a reading at %d changes nothing", now)
		}
	}
	if s.p.Producers() != 1 || s.p.LastStable() != 0 {
		t.Fatalf("%d producers, last stable offset %d", s.p.Producers(), s.p.LastStable())
	}
	s.end(1, 0, true)
	for now := int64(100_000); now < 102_000; now += 500 {
		s.read(now, expiration)
	}
	if s.p.Producers() != 0 || s.p.LastStable() != 2 {
		t.Fatalf("%d producers are left after the end, last stable offset %d", s.p.Producers(), s.p.LastStable())
	}
}

func TestRememberedTellsOfTransactions(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(in(1, 0, 0))
	s.commit(in(2, 5, 8))
	s.end(2, 6, true)
	want := []ProducerState{
		{ID: 1, Epoch: 0, LastSequence: 0, TransactionStart: 0, CoordinatorEpoch: -1},
		{ID: 2, Epoch: 6, LastSequence: -1, LastTimestamp: 10, TransactionStart: -1, CoordinatorEpoch: 4},
	}
	for i, got := range s.p.ProducerStates() {
		if got != want[i] {
			t.Errorf("%+v, want %+v", got, want[i])
		}
	}
}

// Snapshots as builds have written them. Without transactions they are what the first release
// reads; a build that has none of them is told nothing that it does not know.
func TestGoldenSnapshots(t *testing.T) {
	s := lived(t)
	golden := func(want string) {
		t.Helper()
		if got := hex.EncodeToString(s.p.Snapshot()); got != want {
			t.Errorf("the snapshot is %s, want %s", got, want)
		}
		b, _ := hex.DecodeString(want)
		if p := New(Limits{}); p.Restore(b) != nil || !bytes.Equal(p.Snapshot(), b) {
			t.Error("it is not read")
		}
	}
	golden("02201a0af0ab010004020a1218060000d08c010800000000020206f02e04040ce05d060612d08c010200a09c0108000002d00f020208c03e04040eb06d060614a09c010400f0ab0108000004a01f02020a904e040410807d060616f0ab01080e0cb006c03e904e1210c008e05db06d1614d00a807dd08c011a18e00ca09c01f0ab01c801ea0d8a0100001e0a000000000000000000000000")
	s.commit(in(8, 2, 3))
	s.end(8, 3, false)
	s.commit(in(9, 0, 0))
	golden("0326200af0ab010004020a12180a0000d08c010800000000020206f02e04040ce05d060612d08c010200a09c0108000002d00f020208c03e04040eb06d060614a09c010400f0ab0108000004a01f02020a904e040410807d060616f0ab011006f0ab010201011c141200f0ab010200001e000c0e0cb006c03e904e1210c008e05db06d1614d00a807dd08c011a18e00ca09c01f0ab01221cf40e000026209a111414c8019a11001414260a0000000000000000000000000410080112011e02101a1c1e")
	s.p.limits.Aborted = 1
	s.end(9, 0, false)
	golden("0428220af0ab010004020a12180a0000d08c010800000000020206f02e04040ce05d060612d08c010200a09c0108000002d00f020208c03e04040eb06d060614a09c010400f0ab0108000004a01f02020a904e040410807d060616f0ab011006f0ab010201011c141200f0ab010200001e000c0e0cb006c03e904e1210c008e05db06d1614d00a807dd08c011a18e00ca09c01f0ab01221cf40e000026209a111414c801b6129c011414280a0000000000000000000000000410080112080102121e202220")
}
