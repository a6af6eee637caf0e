package partition

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

// txnBatch returns a transactional batch.
func txnBatch(producer int64, epoch int16, seq int32) batchSpec {
	return batchSpec{producer: producer, epoch: epoch, seq: seq, transactional: true, value: "x"}
}

// endTxn stages and applies a commit or abort marker.
func (s *singleReplica) endTxn(producer int64, epoch int16, commit bool) (until int64) {
	s.t.Helper()
	until, err := s.p.StageMarker(batch.Marker{
		ProducerID: producer, ProducerEpoch: epoch, CoordinatorEpoch: 4, Commit: commit,
	}, 0, 0, 10)
	if err != nil {
		s.t.Fatal(err)
	}
	s.propose()
	s.apply()
	return until
}

// The last stable offset is the start of the earliest open transaction in the applied log. It never
// decreases and is at least the log start.
func TestLastStable(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	stable := func(name string, want int64) {
		t.Helper()
		if got := s.p.LastStable(); got != want {
			t.Fatalf("%s: last stable offset = %d, want %d", name, got, want)
		}
	}

	s.commit(plainBatch("a"))
	stable("without transactions", 1)

	s.stage(txnBatch(1, 0, 0))
	s.propose()
	stable("first batch not yet applied", 1)

	s.commit(txnBatch(2, 0, 0))
	s.commit(plainBatch("b"))
	stable("two are open", 1)

	s.endTxn(1, 0, false)
	stable("the first is aborted", 2)

	s.trim(4)
	stable("trimmed past the open transaction's start", 4)

	s.endTxn(2, 0, true)
	stable("all have ended", 6)

	aborted := s.p.Aborted()
	if got := len(aborted); got != 1 {
		t.Fatalf("aborted transactions = %v, want 1", got)
	}
	if want := (Aborted{ProducerID: 1, First: 1, Last: 4, Stable: 2}); aborted[0] != want {
		t.Fatalf("aborted transaction = %+v, want %+v", aborted[0], want)
	}

	s.trim(5)
	if len(s.p.Aborted()) != 0 {
		t.Fatalf("trimmed transactions are still tracked: %+v", s.p.Aborted())
	}
}

// Marker validation follows Kafka's ProducerAppendInfo, and KIP-890 and KAFKA-19999 for retries.
func TestStageMarkerRejectsStaleMarkers(t *testing.T) {
	const id = 7
	for name, test := range map[string]struct {
		before  []batchSpec
		marker  batch.Marker
		version int8
		want    *kerr.Error
	}{
		"unknown producer": {marker: batch.Marker{}, version: 2},
		"same epoch": {
			before:  []batchSpec{txnBatch(id, 3, 0)},
			marker:  batch.Marker{ProducerEpoch: 3},
			version: 0,
		},
		"bumped epoch": {
			before:  []batchSpec{txnBatch(id, 3, 0)},
			marker:  batch.Marker{ProducerEpoch: 4},
			version: 2,
		},
		"duplicate": {
			before:  []batchSpec{txnBatch(id, 3, 0), abortMarker(id, 4)},
			marker:  batch.Marker{ProducerEpoch: 4},
			version: 2,
		},
		"duplicate during next transaction": {
			before:  []batchSpec{txnBatch(id, 3, 0), abortMarker(id, 4), txnBatch(id, 4, 0)},
			marker:  batch.Marker{ProducerEpoch: 4},
			version: 2,
			want:    kerr.InvalidProducerEpoch,
		},
		"old producer epoch": {
			before:  []batchSpec{txnBatch(id, 3, 0)},
			marker:  batch.Marker{ProducerEpoch: 2},
			version: 0,
			want:    kerr.InvalidProducerEpoch,
		},
		"old coordinator epoch": {
			before:  []batchSpec{txnBatch(id, 3, 0), abortMarker(id, 3), txnBatch(id, 3, 1)},
			marker:  batch.Marker{ProducerEpoch: 3, CoordinatorEpoch: -1},
			version: 0,
			want:    kerr.TransactionCoordinatorFenced,
		},
		"same coordinator epoch": {
			before:  []batchSpec{txnBatch(id, 3, 0), abortMarker(id, 3), txnBatch(id, 3, 1)},
			marker:  batch.Marker{ProducerEpoch: 3},
			version: 0,
		},
		"non-transactional producer": {
			before:  []batchSpec{{producer: id, epoch: 3}},
			marker:  batch.Marker{ProducerEpoch: 3},
			version: 2,
		},
	} {
		for _, phase := range phases {
			s := newSingleReplica(t, Limits{})
			for _, b := range test.before {
				if _, err := (&simReplica{p: s.p}).stage(b, 0); err != nil {
					t.Fatalf("%s: setup: %v", name, err)
				}
			}
			s.advanceTo(phase)

			test.marker.ProducerID = id
			_, err := s.p.StageMarker(test.marker, test.version, 0, 0)
			if !isKafkaError(err, test.want) {
				t.Errorf("%s, %s: got error %v, want %v", name, phase, err, test.want)
			}
		}
	}
}

// A retried marker waits for the original marker.
func TestStageMarkerDeduplicates(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(txnBatch(7, 0, 0))
	m := batch.Marker{ProducerID: 7, ProducerEpoch: 1, CoordinatorEpoch: 4}

	for _, phase := range phases {
		until, err := s.p.StageMarker(m, 2, 0, 0)
		if err != nil {
			t.Fatalf("%s: StageMarker: %v", phase, err)
		}

		// After the original is applied, any committed offset lets the retry complete.
		applied := phase == "committed" || phase == "restored"
		completes := applied && until <= s.p.HighWatermark()
		if until != 2 && !completes {
			t.Fatalf("%s: the marker waits for offset %d, want 2", phase, until)
		}

		s.advanceTo(phase)
		if end := s.p.StagedEnd(); end != 2 {
			t.Fatalf("%s: got log end %d, want 2", phase, end)
		}
	}

	m.ProducerID = 8
	until, err := s.p.StageMarker(m, 2, 0, 0)
	if err != nil {
		t.Fatalf("marker of an unknown producer: %v", err)
	}
	if until != 0 {
		t.Errorf("end offset for an unknown producer = %v, want 0", until)
	}
}

// If a producer expires while its marker is in flight, the leader's staged state must converge to
// the applied state.
func TestStageMarkerForExpiringProducer(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(txnBatch(7, 0, 0))
	s.endTxn(7, 0, true)
	s.advanceClock(10_000, 1000)

	s.p.StageClock(20_000, 1000)
	if _, err := s.p.StageMarker(batch.Marker{ProducerID: 7, ProducerEpoch: 1}, 2, 0, 0); err == nil {
		t.Fatal("marker with an old coordinator epoch was accepted")
	}
	current := batch.Marker{ProducerID: 7, ProducerEpoch: 1, CoordinatorEpoch: 5}
	if _, err := s.p.StageMarker(current, 2, 0, 0); err != nil {
		t.Fatal(err)
	}

	s.propose()
	s.apply()

	known := s.p.producer(7)
	if known != s.p.producers[7] {
		t.Fatalf("the leader's producer state = %+v, want the applied state %+v", known, s.p.producers[7])
	}
	if known.hasSequences() {
		t.Errorf("producer state = %+v, want no sequences after the expiration", known)
	}
	if got := len(s.p.staged.producers); got != 0 {
		t.Errorf("staged producers = %v, want 0", got)
	}
}

// A version 1 transaction adds the partition but writes no batch. The old coordinator's marker
// arrives after the new coordinator's, during the next transaction.
func TestStageMarkerFencesOldCoordinator(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	mark := func(coordinator int32, commit bool) *protocol.Error {
		_, err := s.p.StageMarker(batch.Marker{ProducerID: 7, CoordinatorEpoch: coordinator, Commit: commit}, 0, 0, 0)
		s.propose()
		s.apply()
		return err
	}

	first := mark(6, false)
	s.commit(txnBatch(7, 0, 0))
	late := mark(5, false)
	next := mark(6, true)

	if first != nil {
		t.Errorf("error of the first marker = %v, want nil", first)
	}
	if late == nil {
		t.Error("the old coordinator's marker was accepted")
	}
	if next != nil {
		t.Errorf("error of the commit marker = %v, want nil", next)
	}
	if got := len(s.p.Aborted()); got != 0 {
		t.Errorf("aborted transactions = %v, want 0", got)
	}
	if got := s.p.OpenTransactions(); got != 0 {
		t.Errorf("open transactions = %v, want 0", got)
	}
}

func TestStageMarkerRespectsProducerLimit(t *testing.T) {
	s := newSingleReplica(t, Limits{})

	for id := range int64(10) {
		if _, err := s.p.StageMarker(batch.Marker{ProducerID: id}, 0, 4, 0); err != nil {
			t.Fatal(err)
		}
	}
	s.propose()
	s.apply()

	if s.p.Producers() != 4 {
		t.Fatalf("got %d producers, want 4", s.p.Producers())
	}
}

// Producers that only commit offsets may be numerous, so no state remains after their transactions
// end.
func TestUnsequencedProducerRemovedAfterMarker(t *testing.T) {
	for _, phase := range phases {
		s := newSingleReplica(t, Limits{})
		for id := range int64(10) {
			s.stage(txnBatch(id, 0, -1))
			s.stage(abortMarker(id, 1))
			s.advanceTo(phase)
			if s.p.producer(id) != nil {
				t.Fatalf("%s: producer %d is still tracked", phase, id)
			}
		}

		s.propose()
		s.apply()
		if got := s.p.Producers(); got != 0 {
			t.Errorf("%s: producers = %v, want 0", phase, got)
		}
		if got := s.p.OpenTransactions(); got != 0 {
			t.Errorf("%s: open transactions = %v, want 0", phase, got)
		}
		if got := len(s.p.staged.producers); got != 0 {
			t.Errorf("%s: staged producers = %v, want 0", phase, got)
		}
	}
}

// abortMarker returns an abort marker as a batchSpec.
func abortMarker(id int64, epoch int16) batchSpec {
	return batchSpec{producer: id, marker: &batch.Marker{ProducerID: id, ProducerEpoch: epoch}}
}

// This test covers batches sent before, during and after a transaction.
func TestTransactionalBatchValidation(t *testing.T) {
	const id = 7
	for name, test := range map[string]struct {
		before []batchSpec
		send   batchSpec
		want   *kerr.Error
		begins bool
	}{
		"first batch":  {send: txnBatch(id, 0, 0), begins: true},
		"second batch": {before: []batchSpec{txnBatch(id, 0, 0)}, send: txnBatch(id, 0, 1)},
		"duplicate":    {before: []batchSpec{txnBatch(id, 0, 0)}, send: txnBatch(id, 0, 0)},
		"duplicate after marker": {
			before: []batchSpec{txnBatch(id, 0, 0), abortMarker(id, 0)},
			send:   txnBatch(id, 0, 0),
		},
		"next transaction, same epoch": {
			before: []batchSpec{txnBatch(id, 0, 0), abortMarker(id, 0)},
			send:   txnBatch(id, 0, 1),
			begins: true,
		},
		"next transaction, new epoch": {
			before: []batchSpec{txnBatch(id, 0, 5), abortMarker(id, 1)},
			send:   txnBatch(id, 1, 0),
			begins: true,
		},
		"new epoch with nonzero sequence": {
			before: []batchSpec{txnBatch(id, 0, 5), abortMarker(id, 1)},
			send:   txnBatch(id, 1, 6),
			want:   kerr.OutOfOrderSequenceNumber,
		},
		"delayed batch of ended transaction": {
			before: []batchSpec{txnBatch(id, 0, 0), abortMarker(id, 1)},
			send:   txnBatch(id, 0, 1),
			want:   kerr.InvalidProducerEpoch,
		},
		"non-transactional during transaction": {
			before: []batchSpec{txnBatch(id, 0, 0)},
			send:   batchSpec{producer: id, seq: 1},
			want:   kerr.InvalidTxnState,
		},
		"next transaction before marker": {
			before: []batchSpec{txnBatch(id, 0, 0)},
			send:   txnBatch(id, 1, 0),
			want:   kerr.ConcurrentTransactions,
			begins: true,
		},
		"next transaction's second batch before marker": {
			before: []batchSpec{txnBatch(id, 0, 0)},
			send:   txnBatch(id, 1, 1),
			want:   kerr.ConcurrentTransactions,
		},
		"coordinator batch": {before: []batchSpec{txnBatch(id, 0, -1)}, send: txnBatch(id, 0, -1)},
		"coordinator batch in next epoch": {
			before: []batchSpec{txnBatch(id, 0, -1), abortMarker(id, 1)},
			send:   txnBatch(id, 1, -1),
			begins: true,
		},
		"coordinator marker": {before: []batchSpec{txnBatch(id, 0, -1)}, send: abortMarker(id, 0)},
		"stale coordinator marker": {
			before: []batchSpec{txnBatch(id, 1, -1)},
			send:   abortMarker(id, 0),
			want:   kerr.InvalidProducerEpoch,
		},
		"coordinator marker for unknown producer": {send: abortMarker(id, 0)},
	} {
		for _, phase := range phases {
			s := newSingleReplica(t, Limits{})
			s.commit(plainBatch("so that no offset is 0"))
			for _, b := range test.before {
				s.stage(b)
			}
			s.advanceTo(phase)

			b := test.send.batch()
			if got := s.p.BeginsTransaction(b); !b.Control() && got != test.begins {
				t.Errorf("%s, %s: BeginsTransaction = %t, want %t", name, phase, got, test.begins)
			}

			_, err := s.p.Stage(b, StageOptions{AppendTime: -1})
			if !isKafkaError(err, test.want) {
				t.Errorf("%s, %s: got error %v, want %v", name, phase, err, test.want)
			}
		}
	}
}

// Under KIP-890, each transaction starts at sequence 0. Any other start means that the first batch
// was lost and will be retried.
func TestTransactionV2RequiresSequenceZero(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	fresh := StageOptions{AppendTime: -1, RequireSequenceZero: true}

	if _, err := s.p.Stage(txnBatch(7, 0, 1).batch(), fresh); !isKafkaError(err, kerr.OutOfOrderSequenceNumber) {
		t.Fatalf("got %v, want OUT_OF_ORDER_SEQUENCE_NUMBER", err)
	}

	if _, err := s.p.Stage(txnBatch(7, 0, 0).batch(), fresh); err != nil {
		t.Fatal(err)
	}

	if _, err := s.p.Stage(txnBatch(8, 0, 41).batch(), StageOptions{AppendTime: -1}); err != nil {
		t.Fatalf("unknown version 1 producer was rejected: %v", err)
	}
}

// A producer with an open transaction never expires and causes no repeated clock entries.
func TestOpenTransactionPreventsProducerExpiration(t *testing.T) {
	const expiration = 1000
	s := newSingleReplica(t, Limits{})
	s.commit(txnBatch(1, 0, 0))
	s.advanceClock(10_000, expiration)

	for now := int64(20_000); now < 90_000; now += 10_000 {
		if s.advanceClock(now, expiration) {
			t.Fatalf("unnecessary clock entry at time %d", now)
		}
	}
	if got := s.p.Producers(); got != 1 {
		t.Fatalf("producers during the transaction = %v, want 1", got)
	}
	if got := s.p.LastStable(); got != 0 {
		t.Fatalf("last stable offset during the transaction = %v, want 0", got)
	}

	s.endTxn(1, 0, true)
	for now := int64(100_000); now < 102_000; now += 500 {
		s.advanceClock(now, expiration)
	}
	if got := s.p.Producers(); got != 0 {
		t.Errorf("producers after the transaction = %v, want 0", got)
	}
	if got := s.p.LastStable(); got != 2 {
		t.Errorf("last stable offset after the transaction = %v, want 2", got)
	}
}

func TestProducerStatesIncludeTransactions(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(txnBatch(1, 0, 0))
	s.commit(txnBatch(2, 5, 8))
	s.endTxn(2, 6, true)

	want := []ProducerState{
		{ID: 1, Epoch: 0, LastSequence: 0, TransactionStart: 0, CoordinatorEpoch: -1},
		{
			ID: 2, Epoch: 6, LastSequence: -1, LastTimestamp: 10, LastOffset: 2,
			TransactionStart: -1, CoordinatorEpoch: 4,
		},
	}
	states := s.p.ProducerStates()
	if got := len(states); got != len(want) {
		t.Fatalf("producer states = %v, want %v", got, len(want))
	}
	for i, got := range states {
		if got != want[i] {
			t.Errorf("producer state %d = %+v, want %+v", i, got, want[i])
		}
	}
}

// These snapshot encodings must not change.
func TestGoldenSnapshots(t *testing.T) {
	s := newPopulatedReplica(t)
	golden := func(want string) {
		t.Helper()
		goldentest.CheckHex(t, s.p.Snapshot(), want)

		b, _ := hex.DecodeString(want)
		p := New(Limits{})
		if err := p.Restore(b); err != nil {
			t.Fatalf("restore the golden snapshot: %v", err)
		}
		if got := p.Snapshot(); !bytes.Equal(got, b) {
			t.Errorf("golden snapshot after a restore = %x, want %x", got, b)
		}
	}

	// Without transactions.
	golden("01201a0af0ab010004020a1218060000010800000000020206f02e04040ce05d060612d08c0102000108000002d00f020208c03e04040eb06d060614a09c0104000108000004a01f02020a904e040410807d060616f0ab01080e0cb006c03e904e1210c008e05db06d1614d00a807dd08c011a18e00ca09c01f0ab01c801ea0d8a0100001e0a000000000000000000000000000000")

	// With an aborted and an open transaction.
	s.commit(txnBatch(8, 2, 3))
	s.endTxn(8, 3, false)
	s.commit(txnBatch(9, 0, 0))
	golden("0126200af0ab010004020a12180a0000010800000000020206f02e04040ce05d060612d08c0102000108000002d00f020208c03e04040eb06d060614a09c0104000108000004a01f02020a904e040410807d060616f0ab011006010201011c141200010200001e000c0e0cb006c03e904e1210c008e05db06d1614d00a807dd08c011a18e00ca09c01f0ab01221cf40e000026209a111414c8019a11001414260a0000000000000000000000000410080112011e02101a1c1e00")

	// With more aborted transactions than the limit.
	s.p.limits.Aborted = 1
	s.endTxn(9, 0, false)
	golden("0128220af0ab010004020a12180a0000010800000000020206f02e04040ce05d060612d08c0102000108000002d00f020208c03e04040eb06d060614a09c0104000108000004a01f02020a904e040410807d060616f0ab011006010201011c141200010200001e000c0e0cb006c03e904e1210c008e05db06d1614d00a807dd08c011a18e00ca09c01f0ab01221cf40e000026209a111414c801b6129c011414280a0000000000000000000000000410080112080102121e202220")
}
