package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/partition"
)

// txnFixture is a partition with a scripted transaction coordinator.
type txnFixture struct {
	*singleNode
	pending         []func(*protocol.Error) // outstanding coordinator requests
	responses       []string                // produce responses, in order
	transactionalID string                  // used for subsequent batches
}

func newTxnFixture(t *testing.T) *txnFixture {
	n := &txnFixture{singleNode: newSingleNode(t)}
	n.verifyTxn = func(_ txn.JoinRequest, done func(*protocol.Error)) { n.pending = append(n.pending, done) }
	n.restart()
	return n
}

// sendBatch sends a transactional batch. Unless verify is set, it adds the partition to the
// transaction implicitly.
func (f *txnFixture) sendBatch(producer int64, sequence int32, verify bool) {
	f.sendBatchWithEpoch(producer, 0, sequence, verify)
}

func (f *txnFixture) sendBatchWithEpoch(producer int64, epoch int16, sequence int32, verify bool) {
	b := batch.Build([]batch.Record{{Value: []byte("v")}})
	b.SetProducer(producer, epoch, sequence)
	b.SetTransaction(true, false)
	f.ref.Append(&AppendRequest{
		Batches:     b,
		Epoch:       -1,
		Transaction: &txn.JoinRequest{TransactionalID: f.transactionalID, ProducerEpoch: epoch, VerifyOnly: verify},
		Done: func(a AppendResult) {
			label := fmt.Sprint("at ", a.BaseOffset)
			if a.Err != nil {
				label = a.Err.Kafka.Message
			}
			f.responses = append(f.responses, fmt.Sprintf("%d/%d %s", producer, sequence, label))
		},
	})
}

// respondAsCoordinator completes the oldest coordinator request.
func (f *txnFixture) respondAsCoordinator(err *kerr.Error) {
	f.t.Helper()
	if len(f.pending) == 0 {
		f.t.Fatal("no pending coordinator request")
	}
	done := f.pending[0]
	f.pending = f.pending[1:]
	if err == nil {
		done(nil)
		return
	}
	done(protocol.Errorf(err, "injected error"))
}

func (f *txnFixture) endTxn(producer int64, epoch int16, commit bool) (got *protocol.Error) {
	got = protocol.Errorf(kerr.RequestTimedOut, "no response")
	m := batch.Marker{ProducerID: producer, ProducerEpoch: epoch, Commit: commit}
	f.ref.Send(&EndTransaction{
		Marker:  m,
		Version: int8(2 * epoch),
		Epoch:   f.ref.View().Epoch,
		Done:    func(err *protocol.Error) { got = err },
	})
	return got
}

// mustEndTxn is like endTxn, but ends the test if the marker is rejected.
func (f *txnFixture) mustEndTxn(producer int64, epoch int16, commit bool) {
	f.t.Helper()
	if err := f.endTxn(producer, epoch, commit); err != nil {
		f.t.Fatalf("marker of producer %d with epoch %d: %v", producer, epoch, err)
	}
}

// expectResponses checks the responses since its last call. Each has the form "producer/sequence",
// followed by "at offset" or the name of an error.
func (f *txnFixture) expectResponses(want ...string) {
	f.t.Helper()
	if !slices.Equal(f.responses, want) {
		f.t.Fatalf("got responses\n%s\nwant\n%s", strings.Join(f.responses, "\n"), strings.Join(want, "\n"))
	}
	f.responses = nil
}

// Verification delays only the batches of its own producer, and only until the transaction is open.
func TestFirstTxnBatchWaitsForVerification(t *testing.T) {
	n := newTxnFixture(t)

	n.sendBatch(1, 0, false)
	n.sendBatch(1, 1, false)
	n.produce(batch.Record{Value: []byte("plain")})
	n.sendBatch(2, 0, false)
	n.sendBatch(1, 2, false)
	n.expectResponses()
	if len(n.pending) != 2 {
		t.Fatalf("got %d coordinator requests, want 2", len(n.pending))
	}

	n.respondAsCoordinator(nil)
	n.expectResponses("1/0 at 1", "1/1 at 2", "1/2 at 3")

	n.respondAsCoordinator(nil)
	n.sendBatch(1, 3, false)
	n.sendBatch(1, 2, false)
	n.expectResponses("2/0 at 4", "1/3 at 5", "1/2 at 3")

	v := n.ref.View()
	checkEqual(t, "pending coordinator requests", len(n.pending), 0)
	checkEqual(t, "last stable offset", v.LastStable, 1)
	checkEqual(t, "high watermark", v.HighWatermark, 6)
}

// A response is discarded if a marker arrived first, because it may refer to the previous
// transaction.
func TestMarkerRestartsVerification(t *testing.T) {
	n := newTxnFixture(t)
	n.sendBatch(1, 0, false)
	n.mustEndTxn(1, 0, false)

	n.respondAsCoordinator(nil)
	n.expectResponses()

	n.respondAsCoordinator(kerr.InvalidTxnState)
	n.expectResponses("1/0 " + kerr.InvalidTxnState.Message)
	if v := n.ref.View(); v.LastStable != v.HighWatermark {
		t.Fatalf("hanging transaction: LSO %d, high watermark %d", v.LastStable, v.HighWatermark)
	}
}

// In transaction version 1 the next transaction has the same epoch, and must not adopt an aborted
// batch.
func TestMarkerRejectsPendingV1Batch(t *testing.T) {
	n := newTxnFixture(t)
	n.sendBatch(1, 0, true)
	n.mustEndTxn(1, 0, false)

	n.respondAsCoordinator(nil)
	n.expectResponses("1/0 " + kerr.TransactionAbortable.Message)
	v := n.ref.View()
	checkEqual(t, "pending coordinator requests", len(n.pending), 0)
	checkEqual(t, "last stable offset", v.LastStable, v.HighWatermark)
}

// A batch may arrive before the previous transaction's marker. The coordinator responds after the
// marker commits, and no second request is needed.
func TestNextTxnWaitsForMarker(t *testing.T) {
	n := newTxnFixture(t)
	n.sendBatchWithEpoch(1, 0, 0, false)
	n.respondAsCoordinator(nil)
	n.sendBatchWithEpoch(1, 1, 0, false)
	n.sendBatchWithEpoch(1, 1, 1, false)
	n.expectResponses("1/0 at 0")

	n.mustEndTxn(1, 1, true)
	n.respondAsCoordinator(nil)
	n.expectResponses("1/0 at 2", "1/1 at 3")
	requireEqual(t, "further coordinator requests", len(n.pending), 0)

	n.sendBatchWithEpoch(1, 2, 0, false)
	n.respondAsCoordinator(kerr.ConcurrentTransactions) // the marker is delayed
	n.expectResponses("1/0 " + kerr.NotEnoughReplicas.Message)
}

// A marker from an old leader epoch could end the next transaction. A completed transaction needs
// no marker.
func TestStaleAndRedundantMarkersNotWritten(t *testing.T) {
	n := newTxnFixture(t)
	n.sendBatch(1, 0, false)
	n.respondAsCoordinator(nil)
	n.expectResponses("1/0 at 0")

	var got *protocol.Error
	end := &EndTransaction{
		Marker: batch.Marker{ProducerID: 1},
		Epoch:  n.ref.View().Epoch - 1,
		Done:   func(err *protocol.Error) { got = err },
	}
	n.ref.Send(end)
	checkKafkaError(t, "stale marker", got, kerr.NotLeaderForPartition)
	requireEqual(t, "high watermark after the stale marker", n.ref.View().HighWatermark, 1)

	// Only the first of these markers ends an open transaction.
	n.mustEndTxn(1, 0, false)
	n.mustEndTxn(1, 0, false)
	n.mustEndTxn(2, 1, false) // The unknown producer uses transaction version 2.
	checkEqual(t, "high watermark after one record and one marker", n.ref.View().HighWatermark, 2)
}

// A coordinator error fails all of the producer's queued batches with a Produce error code. Later
// batches cannot overtake them.
func TestVerificationFailureRejectsQueuedBatches(t *testing.T) {
	n := newTxnFixture(t)
	n.seedLog()

	for _, err := range []*kerr.Error{kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress} {
		n.sendBatch(1, 5, true)
		n.sendBatch(1, 6, true)
		n.respondAsCoordinator(err)
		n.expectResponses("1/5 "+kerr.NotEnoughReplicas.Message, "1/6 "+kerr.NotEnoughReplicas.Message)
	}

	// A later batch is rejected until the failed batches are sent again.
	n.sendBatch(1, 7, true)
	n.expectResponses("1/7 " + kerr.OutOfOrderSequenceNumber.Message)
	n.sendBatch(1, 5, true)
	n.respondAsCoordinator(nil)
	n.sendBatch(1, 6, true)
	n.expectResponses("1/5 at 1", "1/6 at 2")

	// The same applies after a permanent error.
	n.sendBatch(2, 0, false)
	n.respondAsCoordinator(kerr.ProducerFenced)
	n.expectResponses("2/0 " + kerr.InvalidProducerEpoch.Message)
	n.sendBatch(2, 1, false)
	n.respondAsCoordinator(nil)
	n.expectResponses("2/1 " + kerr.OutOfOrderSequenceNumber.Message)
}

// Rejecting a fenced producer does not fail the queued batches of its successor.
func TestNewProducerEpochVerifiedSeparately(t *testing.T) {
	n := newTxnFixture(t)
	n.sendBatchWithEpoch(1, 0, 3, true)
	n.sendBatchWithEpoch(1, 0, 4, true)
	n.sendBatchWithEpoch(1, 1, 0, true)
	n.sendBatchWithEpoch(1, 1, 1, true)

	n.respondAsCoordinator(kerr.ProducerFenced)
	n.expectResponses("1/3 "+kerr.InvalidProducerEpoch.Message, "1/4 "+kerr.InvalidProducerEpoch.Message)
	n.respondAsCoordinator(nil)
	n.expectResponses("1/0 at 0", "1/1 at 1")
}

// Only the client that spoofs a producer ID is rejected.
func TestSpoofedProducerIDDoesNotAffectOwner(t *testing.T) {
	n := newTxnFixture(t)
	n.seedLog()
	n.transactionalID = "impostor"
	n.sendBatch(1, 0, true)
	n.transactionalID = "producer"
	n.sendBatch(1, 5, true)

	n.respondAsCoordinator(kerr.InvalidProducerIDMapping)
	n.expectResponses("1/0 " + kerr.InvalidProducerIDMapping.Message)
	n.respondAsCoordinator(nil)
	n.expectResponses("1/5 at 1")
}

// A client that spoofs a producer ID can neither write to nor delay the open transaction.
func TestOpenTxnRejectsSpoofedProducer(t *testing.T) {
	for _, verify := range []bool{false, true} {
		n := newTxnFixture(t)
		n.transactionalID = "producer"
		n.sendBatch(1, 0, verify)
		n.respondAsCoordinator(nil)

		n.transactionalID = "impostor"
		n.sendBatch(1, 1, verify)
		n.expectResponses("1/0 at 0")

		n.transactionalID = "producer"
		n.sendBatch(1, 1, verify)
		n.expectResponses("1/1 at 1")
		n.respondAsCoordinator(kerr.InvalidProducerIDMapping)
		n.sendBatch(1, 2, verify)
		n.expectResponses("1/1 "+kerr.InvalidProducerIDMapping.Message, "1/2 at 2")
	}
}

// Verified owners are not replicated, so a new leader verifies again.
func TestNewLeaderVerifiesTxnOwnerOnce(t *testing.T) {
	n := newTxnFixture(t)
	n.transactionalID = "producer"
	n.sendBatch(1, 0, false)
	n.respondAsCoordinator(nil)

	n.restart()
	n.sendBatch(1, 1, false)
	n.sendBatch(1, 2, false)
	n.sendBatch(1, 0, false)
	n.expectResponses("1/0 at 0")

	n.respondAsCoordinator(nil)
	n.sendBatch(1, 3, false)
	n.expectResponses("1/0 at 0", "1/1 at 1", "1/2 at 2", "1/3 at 3")
	if len(n.pending) != 0 {
		t.Errorf("got %d extra coordinator requests, want 0", len(n.pending))
	}
}

// Waiting requests fail when the replica stops, and late coordinator responses are ignored.
func TestPendingVerificationFailsOnStop(t *testing.T) {
	n := newTxnFixture(t)
	n.sendBatch(1, 0, false)
	n.sendBatch(1, 1, false)

	n.actor.Stopped()
	n.expectResponses("1/0 "+kerr.NotLeaderForPartition.Message, "1/1 "+kerr.NotLeaderForPartition.Message)

	// The response to the stopped replica's request must not release the new replica's batch.
	late := n.pending[0]
	n.pending = nil
	n.restart()
	n.sendBatch(1, 0, false)
	late(nil)
	n.expectResponses()
	n.respondAsCoordinator(nil)
	n.expectResponses("1/0 at 0")
}

// ReadCommitted stops at the last stable offset and lists only the aborted transactions that
// overlap the result.
func TestReadCommitted(t *testing.T) {
	n := newTxnFixture(t)

	transaction := func(producer int64, sequence int32) {
		n.sendBatch(producer, sequence, false)
		n.respondAsCoordinator(nil)
	}

	transaction(1, 0) // 0, aborted by 2
	transaction(2, 0) // 1, committed by 3
	n.mustEndTxn(1, 1, false)
	n.mustEndTxn(2, 0, true)
	n.produce(batch.Record{Value: []byte("plain")}) // 4
	transaction(3, 0)                               // 5, open

	read := func(offset int64) (next int64, aborted []partition.Aborted) {
		t.Helper()
		v := n.ref.View()
		chunks, aborted, err := v.ReadCommitted(offset,
			logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: v.LastStable})
		requireEqual(t, "ReadCommitted error", err, nil)
		if len(chunks) == 0 {
			t.Fatalf("read at offset %d: got no chunks, want at least one", offset)
		}
		return logreader.ForEachBatch(chunks, func(batch.Batch) {}), aborted
	}

	for _, when := range []string{"before a restart", "after a restart"} {
		next, aborted := read(0)
		requireEqual(t, when+": next offset", next, 5)
		requireEqual(t, when+": aborted transactions", len(aborted), 1)
		requireEqual(t, when+": aborted producer", aborted[0].ProducerID, 1)
		requireEqual(t, when+": first aborted offset", aborted[0].First, 0)

		next, aborted = read(3)
		requireEqual(t, when+": next offset of a read after the marker", next, 5)
		requireEqual(t, when+": aborted transactions after the marker", len(aborted), 0)

		n.restart()
	}
}

// Results are unchanged when old entries are evicted from the aborted transaction index.
func TestReadCommittedWithPartialAbortedIndex(t *testing.T) {
	n := newTxnFixture(t)

	// Interleave committed and aborted transactions of several producers.
	sequence := [4]int32{}
	for i := range 60 {
		producer := 1 + i*i%3
		n.sendBatch(int64(producer), sequence[producer], false)
		if len(n.pending) > 0 {
			n.respondAsCoordinator(nil)
		}
		sequence[producer]++
		if i%4 == 3 {
			n.mustEndTxn(int64(1+i%3), 0, i%8 == 3)
		}
	}

	full := n.ref.View()
	all := full.Source().Aborted
	if len(all) < 5 {
		t.Fatalf("got %d aborted transactions, want at least 5", len(all))
	}

	// seen returns the offsets that a read_committed consumer delivers from one fetch.
	seen := func(v View, offset int64) (all []int64) {
		chunks, aborted, err := v.ReadCommitted(offset,
			logreader.Limits{MaxBytes: 300, MinOne: true, Upto: v.LastStable})
		if err != nil {
			t.Fatal(err)
		}

		slices.SortFunc(aborted, func(a, b partition.Aborted) int { return int(a.First - b.First) })
		hidden := map[int64]bool{}
		logreader.ForEachBatch(chunks, func(b batch.Batch) {
			for ; len(aborted) > 0 && aborted[0].First <= b.LastOffset(); aborted = aborted[1:] {
				hidden[aborted[0].ProducerID] = true
			}
			if b.Control() {
				delete(hidden, b.ProducerID())
			} else if !hidden[b.ProducerID()] {
				all = append(all, b.BaseOffset())
			}
		})
		return all
	}

	for evicted := range all {
		partial, src := *full, full.Source()
		src.Aborted = all[evicted:]
		src.AbortedFrom = src.Aborted[0].Last
		partial.SetSource(src)
		for offset := range full.LastStable {
			if got, want := seen(partial, offset), seen(*full, offset); !slices.Equal(got, want) {
				t.Fatalf("without the first %d, offsets %v are seen from %d on, want %v", evicted, got, offset, want)
			}
		}
	}
}

// A duplicate marker succeeds. A marker with an old producer epoch fails after a leadership check.
func TestMarkerWithOldProducerEpochRejected(t *testing.T) {
	n := newTxnFixture(t)
	n.sendBatch(1, 0, false)
	n.respondAsCoordinator(nil)
	n.mustEndTxn(1, 1, true)

	checkEqual(t, "error of a duplicate marker", n.endTxn(1, 1, true), nil)
	checkKafkaError(t, "marker with an old epoch", n.endTxn(1, 0, true), kerr.InvalidProducerEpoch)
}

// No number of failed verifications lets a batch overtake its producer's rejected first batch.
func TestVerificationFailuresOfManyProducersPreserveOrder(t *testing.T) {
	const producers = 5000
	n := newTxnFixture(t)
	n.seedLog()
	send := func(producer int64, sequence int32, result *kerr.Error) (accepted bool) {
		n.responses = nil
		n.sendBatch(producer, sequence, true)
		if len(n.pending) > 0 {
			n.respondAsCoordinator(result)
		}
		return strings.Contains(n.responses[0], " at ")
	}

	for producer := range int64(producers) {
		send(producer, 0, kerr.CoordinatorLoadInProgress)
	}

	for _, producer := range []int64{0, producers / 2, producers - 1} {
		if send(producer, 1, nil) {
			t.Fatalf("producer %d: sequence 1 was accepted before the retry of sequence 0", producer)
		}
		if !send(producer, 0, nil) || !send(producer, 1, nil) {
			t.Errorf("producer %d: a retry failed: %s", producer, n.responses)
		}
	}
}
