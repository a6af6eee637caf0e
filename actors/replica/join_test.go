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
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/partition"
)

// transacted is a partition whose transactions a script coordinates.
type transacted struct {
	*singleNode
	asked []func(*protocol.Error) // that the coordinator has not answered
	told  []string                // what producers were answered, in order
	as    string                  // transactional id of who sends
}

func newTransacted(t *testing.T) *transacted {
	n := &transacted{singleNode: newSingleNode(t)}
	n.verifyTxn = func(_ txn.Join, done func(*protocol.Error)) { n.asked = append(n.asked, done) }
	n.restart()
	return n
}

// batch sends a batch of a transaction whose records are added implicitly unless verify is set.
func (n *transacted) batch(producer int64, sequence int32, verify bool) {
	n.batchOf(producer, 0, sequence, verify)
}

func (n *transacted) batchOf(producer int64, epoch int16, sequence int32, verify bool) {
	b := batch.Build([]batch.Record{{Value: []byte("v")}})
	b.SetProducer(producer, epoch, sequence)
	b.SetTransaction(true, false)
	n.ref.Append(&AppendRequest{Batches: b, Epoch: -1, Transaction: &txn.Join{TransactionalID: n.as, ProducerEpoch: epoch, VerifyOnly: verify}, Done: func(a AppendResult) {
		what := fmt.Sprint("at ", a.BaseOffset)
		if a.Err != nil {
			what = a.Err.Kafka.Message
		}
		n.told = append(n.told, fmt.Sprintf("%d/%d %s", producer, sequence, what))
	}})
}

// coordinator answers what was asked first.
func (n *transacted) coordinator(err *kerr.Error) {
	n.t.Helper()
	if len(n.asked) == 0 {
		n.t.Fatal("the coordinator was not asked")
	}
	done := n.asked[0]
	n.asked = n.asked[1:]
	if err == nil {
		done(nil)
		return
	}
	done(protocol.Errorf(err, "by the script"))
}

func (n *transacted) end(producer int64, epoch int16, commit bool) (got *protocol.Error) {
	got = protocol.Errorf(kerr.RequestTimedOut, "not answered")
	m := batch.Marker{ProducerID: producer, ProducerEpoch: epoch, Commit: commit}
	n.ref.Send(&EndTransaction{Marker: m, Version: int8(2 * epoch), Epoch: n.ref.View().Epoch, Done: func(err *protocol.Error) { got = err }})
	return got
}

func (n *transacted) expect(want ...string) {
	n.t.Helper()
	if !slices.Equal(n.told, want) {
		n.t.Fatalf("producers were told\n%s\nwant\n%s", strings.Join(n.told, "\n"), strings.Join(want, "\n"))
	}
	n.told = nil
}

// The first batch of a transaction waits for the coordinator, what its producer sends then waits
// behind it, and nobody else does. Once the transaction is open nothing waits.
func TestTheFirstOfATransactionWaits(t *testing.T) {
	n := newTransacted(t)
	n.batch(1, 0, false)
	n.batch(1, 1, false)
	n.produce(batch.Record{Value: []byte("plain")})
	n.batch(2, 0, false)
	n.batch(1, 2, false)
	n.expect()
	if len(n.asked) != 2 {
		t.Fatalf("the coordinator was asked %d times", len(n.asked))
	}
	n.coordinator(nil)
	n.expect("1/0 at 1", "1/1 at 2", "1/2 at 3")
	n.coordinator(nil)
	n.batch(1, 3, false)
	n.batch(1, 2, false)
	n.expect("2/0 at 4", "1/3 at 5", "1/2 at 3")
	if v := n.ref.View(); len(n.asked) != 0 || v.LastStable != 1 || v.HighWatermark != 6 {
		t.Fatalf("asked %d more times, last stable offset %d of %d", len(n.asked), v.LastStable, v.HighWatermark)
	}
}

// An answer that may be about the transaction before counts for nothing: the marker came between.
func TestAMarkerWhileTheCoordinatorIsAsked(t *testing.T) {
	n := newTransacted(t)
	n.batch(1, 0, false)
	if err := n.end(1, 0, false); err != nil {
		t.Fatal(err)
	}
	n.coordinator(nil)
	n.expect()
	n.coordinator(kerr.InvalidTxnState)
	n.expect("1/0 " + kerr.InvalidTxnState.Message)
	if v := n.ref.View(); v.LastStable != v.HighWatermark {
		t.Fatalf("a transaction is open that nobody ends: last stable offset %d of %d", v.LastStable, v.HighWatermark)
	}
}

// By version 1 the marker was that of the batch's own transaction, and the next has the same epoch:
// what was aborted does not become a part of it.
func TestAMarkerBeforeAVerifiedBatch(t *testing.T) {
	n := newTransacted(t)
	n.batch(1, 0, true)
	if err := n.end(1, 0, false); err != nil {
		t.Fatal(err)
	}
	n.coordinator(nil)
	n.expect("1/0 " + kerr.TransactionAbortable.Message)
	if v := n.ref.View(); len(n.asked) != 0 || v.LastStable != v.HighWatermark {
		t.Fatalf("asked %d more times, last stable offset %d of %d", len(n.asked), v.LastStable, v.HighWatermark)
	}
}

// The next transaction's first batch may come before the marker of the one before: it waits for the
// coordinator, who answers when the marker is committed, and is taken without asking again.
func TestTheNextTransactionWaitsForTheMarker(t *testing.T) {
	n := newTransacted(t)
	n.batchOf(1, 0, 0, false)
	n.coordinator(nil)
	n.batchOf(1, 1, 0, false)
	n.batchOf(1, 1, 1, false)
	n.expect("1/0 at 0")
	if err := n.end(1, 1, true); err != nil {
		t.Fatal(err)
	}
	n.coordinator(nil)
	n.expect("1/0 at 2", "1/1 at 3")
	if len(n.asked) != 0 {
		t.Fatal("the coordinator is asked again")
	}
	n.batchOf(1, 2, 0, false)
	n.coordinator(kerr.ConcurrentTransactions) // the marker takes long
	n.expect("1/0 " + kerr.NotEnoughReplicas.Message)
}

// A marker that was sent to another leadership could come late, and end the next transaction. What
// is over needs none.
func TestMarkersThatAreNotWritten(t *testing.T) {
	n := newTransacted(t)
	n.batch(1, 0, false)
	n.coordinator(nil)
	n.expect("1/0 at 0")
	var got *protocol.Error
	end := &EndTransaction{Marker: batch.Marker{ProducerID: 1}, Epoch: n.ref.View().Epoch - 1, Done: func(err *protocol.Error) { got = err }}
	if n.ref.Send(end); got == nil || got.Kafka != kerr.NotLeaderForPartition || n.ref.View().HighWatermark != 1 {
		t.Fatalf("one to another leadership: %v", got)
	}
	for _, producer := range []int64{1, 1, 2} { // the one that is not known here is of version 2
		if err := n.end(producer, int16(producer-1), false); err != nil {
			t.Fatal(err)
		}
	}
	if hw := n.ref.View().HighWatermark; hw != 2 {
		t.Fatalf("%d records and markers, want one each", hw)
	}
}

// What the coordinator refuses is refused with all behind it, in terms that producers know; what
// was behind it does not come in front of it.
func TestACoordinatorThatRefuses(t *testing.T) {
	n := newTransacted(t)
	for _, err := range []*kerr.Error{kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress} {
		n.batch(1, 5, true)
		n.batch(1, 6, true)
		n.coordinator(err)
		n.expect("1/5 "+kerr.NotEnoughReplicas.Message, "1/6 "+kerr.NotEnoughReplicas.Message)
	}
	n.batch(1, 7, true)
	n.expect("1/7 " + kerr.OutOfOrderSequenceNumber.Message)
	n.batch(1, 5, true)
	n.coordinator(nil)
	n.batch(1, 6, true)
	n.expect("1/5 at 0", "1/6 at 1")
	n.batch(2, 0, false)
	n.coordinator(kerr.ProducerFenced)
	n.expect("2/0 " + kerr.InvalidProducerEpoch.Message)
	n.batch(2, 1, false)
	n.coordinator(nil)
	n.expect("2/1 " + kerr.OutOfOrderSequenceNumber.Message)
}

// A producer that was fenced does not take with it the one that fenced it and waits behind it.
func TestTheNextEpochWaitsForItsOwnAnswer(t *testing.T) {
	n := newTransacted(t)
	n.batchOf(1, 0, 3, true)
	n.batchOf(1, 0, 4, true)
	n.batchOf(1, 1, 0, true)
	n.batchOf(1, 1, 1, true)
	n.coordinator(kerr.ProducerFenced)
	n.expect("1/3 "+kerr.InvalidProducerEpoch.Message, "1/4 "+kerr.InvalidProducerEpoch.Message)
	n.coordinator(nil)
	n.expect("1/0 at 0", "1/1 at 1")
}

// Whoever names the producer id of another is refused, and the other's records are not.
func TestAnImpostorIsRefusedAlone(t *testing.T) {
	n := newTransacted(t)
	n.as = "impostor"
	n.batch(1, 0, true)
	n.as = "producer"
	n.batch(1, 5, true)
	n.coordinator(kerr.InvalidProducerIDMapping)
	n.expect("1/0 " + kerr.InvalidProducerIDMapping.Message)
	n.coordinator(nil)
	n.expect("1/5 at 0")
}

// Whoever names the producer id of another has nothing put into its open transaction, and does not
// hold it up.
func TestAnOpenTransactionIsOnlyItsProducers(t *testing.T) {
	for _, verify := range []bool{false, true} {
		n := newTransacted(t)
		n.as = "producer"
		n.batch(1, 0, verify)
		n.coordinator(nil)
		n.as = "impostor"
		n.batch(1, 1, verify)
		n.expect("1/0 at 0")
		n.as = "producer"
		n.batch(1, 1, verify)
		n.expect("1/1 at 1")
		n.coordinator(kerr.InvalidProducerIDMapping)
		n.batch(1, 2, verify)
		n.expect("1/1 "+kerr.InvalidProducerIDMapping.Message, "1/2 at 2")
	}
}

// The next leader does not know whose a transaction is, and asks once.
func TestTheNextLeaderAsksWhoseATransactionIs(t *testing.T) {
	n := newTransacted(t)
	n.as = "producer"
	n.batch(1, 0, false)
	n.coordinator(nil)
	n.restart()
	n.batch(1, 1, false)
	n.batch(1, 2, false)
	n.batch(1, 0, false)
	n.expect("1/0 at 0")
	n.coordinator(nil)
	n.batch(1, 3, false)
	n.expect("1/0 at 0", "1/1 at 1", "1/2 at 2", "1/3 at 3")
	if len(n.asked) != 0 {
		t.Errorf("asked %d more times", len(n.asked))
	}
}

// Whoever waits for a coordinator has an answer when the replica stops, and none from it after.
func TestWaitingForACoordinatorEndsWithTheReplica(t *testing.T) {
	n := newTransacted(t)
	n.batch(1, 0, false)
	n.batch(1, 1, false)
	n.actor.Stopped()
	n.expect("1/0 "+kerr.NotLeaderForPartition.Message, "1/1 "+kerr.NotLeaderForPartition.Message)
	late := n.asked[0]
	n.asked = nil
	n.restart()
	n.batch(1, 0, false)
	late(nil)
	n.expect()
	n.coordinator(nil)
	n.expect("1/0 at 0")
}

// Consumers who want what is committed are told which transactions to pass over, of just what they
// read, and nothing from the first open transaction on.
func TestReadCommitted(t *testing.T) {
	n := newTransacted(t)
	transaction := func(producer int64, sequence int32) {
		n.batch(producer, sequence, false)
		n.coordinator(nil)
	}
	transaction(1, 0) // 0, aborted by 2
	transaction(2, 0) // 1, committed by 3
	if err := n.end(1, 1, false); err != nil {
		t.Fatal(err)
	}
	if err := n.end(2, 0, true); err != nil {
		t.Fatal(err)
	}
	n.produce(batch.Record{Value: []byte("plain")}) // 4
	transaction(3, 0)                               // 5, open
	read := func(offset int64) (next int64, aborted []partition.Aborted) {
		t.Helper()
		v := n.ref.View()
		chunks, aborted, err := v.ReadCommitted(offset, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: v.LastStable})
		if err != nil || len(chunks) == 0 {
			t.Fatal(err, len(chunks))
		}
		return logreader.Batches(chunks, func(batch.Batch) {}), aborted
	}
	for range 2 {
		if next, aborted := read(0); next != 5 || len(aborted) != 1 || aborted[0].ProducerID != 1 || aborted[0].First != 0 {
			t.Fatalf("up to %d, aborted %+v", next, aborted)
		}
		if next, aborted := read(3); next != 5 || len(aborted) != 0 {
			t.Fatalf("behind the marker: up to %d, aborted %+v", next, aborted)
		}
		n.restart()
	}
}

// Where too many transactions were aborted to remember all, consumers are told the same.
func TestReadCommittedWithoutMemory(t *testing.T) {
	n := newTransacted(t)
	sequence := [4]int32{}
	for i := range 60 {
		producer := 1 + i*i%3
		if n.batch(int64(producer), sequence[producer], false); len(n.asked) > 0 {
			n.coordinator(nil)
		}
		sequence[producer]++
		if i%4 == 3 {
			if err := n.end(int64(1+i%3), 0, i%8 == 3); err != nil {
				t.Fatal(err)
			}
		}
	}
	full := n.ref.View()
	all := full.Source().Aborted
	if len(all) < 5 {
		t.Fatalf("only %d transactions were aborted", len(all))
	}
	seen := func(v View, offset int64) (all []int64) {
		chunks, aborted, err := v.ReadCommitted(offset, logreader.Limits{MaxBytes: 300, MinOne: true, Upto: v.LastStable})
		if err != nil {
			t.Fatal(err)
		}
		slices.SortFunc(aborted, func(a, b partition.Aborted) int { return int(a.First - b.First) })
		hidden := map[int64]bool{}
		logreader.Batches(chunks, func(b batch.Batch) {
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
	for forgotten := range all {
		poor, src := *full, full.Source()
		src.Aborted = all[forgotten:]
		src.AbortedFrom = src.Aborted[0].Last
		poor.ReadFrom(src)
		for offset := range full.LastStable {
			if got, want := seen(poor, offset), seen(*full, offset); !slices.Equal(got, want) {
				t.Fatalf("without the first %d, offsets %v are seen from %d on, want %v", forgotten, got, offset, want)
			}
		}
	}
}

// A marker that is refused for good is refused by one who leads for sure.
func TestOldMarkersAreRefused(t *testing.T) {
	n := newTransacted(t)
	n.batch(1, 0, false)
	n.coordinator(nil)
	if err := n.end(1, 1, true); err != nil {
		t.Fatal(err)
	}
	if err := n.end(1, 1, true); err != nil {
		t.Fatalf("the same marker again: %v", err)
	}
	if err := n.end(1, 0, true); err == nil || err.Kafka != kerr.InvalidProducerEpoch {
		t.Fatalf("a marker of the epoch before: %v", err)
	}
}
