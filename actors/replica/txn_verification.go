package replica

import (
	"hash/maphash"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
)

// txnVerifier delays the first batch of a transaction until the coordinator confirms that the
// partition belongs to the transaction. Otherwise a late batch could open a hanging transaction
// (KAFKA-14053). Later batches from the same producer also wait, to preserve order. Other producers
// are unaffected.
type txnVerifier struct {
	sendRequest func(txn.JoinRequest, func(*protocol.Error)) // nil if transactions are unavailable
	// sendToSelf sends a message to the replica actor.
	sendToSelf func(any)
	pending    map[int64]*pendingVerification // by producer ID
	// owners maps the producer ID of each open transaction that this leader has verified to the
	// hash of its transactional ID. Without it, a client could spoof a producer ID, causing the
	// real producer's records to be dropped as duplicates.
	owners map[int64]uint64
}

// pendingVerification holds one producer's requests until the coordinator responds.
type pendingVerification struct {
	waiting []*AppendRequest // in arrival order; the first is being verified
	// markerSeen is set if a marker arrived after the request was sent, so the response may refer
	// to a completed transaction.
	markerSeen bool
}

// verificationResult delivers the coordinator's response to the actor.
type verificationResult struct {
	producer     int64
	verification *pendingVerification
	err          *protocol.Error
}

// ownerSeed is random so that clients cannot construct hash collisions.
var ownerSeed = maphash.MakeSeed()

// isVerifiedOwner reports whether the coordinator confirmed that the producer's open transaction
// belongs to transactionalID.
func (v *txnVerifier) isVerifiedOwner(producer int64, transactionalID string) bool {
	owner, known := v.owners[producer]
	return known && owner == maphash.String(ownerSeed, transactionalID)
}

// recordOwner caches a successful verification until the transaction ends.
func (v *txnVerifier) recordOwner(producer int64, transactionalID string) {
	if v.owners == nil {
		v.owners = make(map[int64]uint64)
	}
	v.owners[producer] = maphash.String(ownerSeed, transactionalID)
}

// deferUntilVerified queues a transactional batch if its producer is awaiting verification. It
// starts verification if the batch opens a transaction or continues a transaction with an
// unverified owner. It returns false if the caller should stage the batch immediately, and true if
// the batch was queued or rejected.
func (p *partitionHandler) deferUntilVerified(m *AppendRequest) bool {
	b, _, ok := batch.Next(m.Batches)
	if !ok {
		return false
	}

	id := b.ProducerID()

	// Check this before the pending verifications, so that the real producer does not wait for the
	// verification of a client that spoofs its producer ID.
	continues := p.machine.ContinuesTransaction(b)
	if continues && p.verifier.isVerifiedOwner(id, m.Transaction.TransactionalID) {
		return false
	}

	if pending := p.verifier.pending[id]; pending != nil {
		pending.waiting = append(pending.waiting, m)
		return true
	}

	if !continues && !p.machine.BeginsTransaction(b) {
		return false
	}

	// Check the order before the verification. Otherwise, the retry of the rejected batch could queue
	// behind this batch and fail with its error.
	orderErr := p.machine.CheckRetryOrder(b)
	switch {
	case p.verifier.sendRequest == nil:
		p.rejectRecords(m, errNoTransactions)
	case orderErr != nil:
		p.rejectRecords(m, orderErr)
	default:
		pending := &pendingVerification{waiting: []*AppendRequest{m}}
		if p.verifier.pending == nil {
			p.verifier.pending = make(map[int64]*pendingVerification)
		}
		p.verifier.pending[id] = pending
		p.requestVerification(id, pending)
	}
	return true
}

var errNoTransactions = protocol.Errorf(kerr.InvalidTxnState, "transaction coordinators are not available on this node")

// errTxnEnded rejects a transaction version 1 batch that was overtaken by a marker. The marker
// belongs to the batch's transaction, because the next transaction can only start after it.
// Verifying again is unsafe: the next transaction has the same epoch and could adopt the aborted
// batch.
var errTxnEnded = protocol.Errorf(kerr.TransactionAbortable,
	"transaction ended before the coordinator verified the partition")

func (p *partitionHandler) requestVerification(id int64, pending *pendingVerification) {
	pending.markerSeen = false
	sendToSelf := p.verifier.sendToSelf
	p.verifier.sendRequest(*pending.waiting[0].Transaction, func(err *protocol.Error) {
		sendToSelf(&verificationResult{producer: id, verification: pending, err: err})
	})
}

// stage resumes the requests that awaited this result. Requests from an earlier term have already
// failed.
func (v *verificationResult) stage(p *partitionHandler) {
	pending := v.verification
	switch {
	case p.verifier.pending[v.producer] != pending:
		return
	case v.err == nil && pending.markerSeen && pending.waiting[0].Transaction.VerifyOnly:
		v.err = errTxnEnded
	case v.err == nil && pending.markerSeen:
		// In transaction version 2, the marker has raised the epoch. Asking again is therefore
		// safe, because the next transaction cannot adopt this batch.
		p.requestVerification(v.producer, pending)
		return
	}

	// Remove the verification before resuming its requests. Otherwise deferUntilVerified could add them to it
	// again, and they would never complete.
	delete(p.verifier.pending, v.producer)

	err := v.err
	if err != nil {
		p.rejectRecords(pending.waiting[0], err)
	} else {
		err = p.stageRecords(pending.waiting[0])
	}

	if err == nil {
		p.verifier.recordOwner(v.producer, pending.waiting[0].Transaction.TransactionalID)
	}

	for _, r := range pending.waiting[1:] {
		// A failure also fails the producer's later batches. It does not apply to a different
		// epoch, which may have fenced the first batch, or to a different transactional ID, because
		// the first batch may have spoofed the producer ID.
		if err != nil && sameProducer(r.Transaction, pending.waiting[0].Transaction) {
			p.rejectRecords(r, err)
		} else {
			r.stage(p)
		}
	}
}

// sameProducer reports whether two requests for one producer ID have the same transactional ID and
// producer epoch.
func sameProducer(a, b *txn.JoinRequest) bool {
	return a.TransactionalID == b.TransactionalID && a.ProducerEpoch == b.ProducerEpoch
}

func (v *verificationResult) reject(*protocol.Error) {}

// OnUndelivered implements actors.Request: waiters already failed when the replica stopped.
func (v *verificationResult) OnUndelivered() {}

// onMarker clears the producer's cached state and flags a pending verification if the marker may
// have ended its transaction. In transaction version 2, such a marker has a higher epoch than the
// batch. A batch with the marker's epoch belongs to the next transaction.
func (v *txnVerifier) onMarker(m batch.Marker, version int8) {
	delete(v.owners, m.ProducerID)

	if pending := v.pending[m.ProducerID]; pending != nil &&
		m.CanEndTransaction(pending.waiting[0].Transaction.ProducerEpoch, version) {
		pending.markerSeen = true
	}
}

// failAll fails all waiting requests and resets the verifier.
func (v *txnVerifier) failAll(cause *protocol.Error) {
	for _, pending := range v.pending {
		for _, m := range pending.waiting {
			m.reject(cause)
		}
	}

	v.pending = nil
	v.owners = nil
}

// toProduceError maps a coordinator error to a Produce error, as Kafka does. Producers do not
// handle all coordinator errors, and they retry NOT_ENOUGH_REPLICAS without a leader lookup.
func toProduceError(err *protocol.Error) *protocol.Error {
	switch err.Kafka {
	case kerr.ProducerFenced:
		return protocol.Errorf(kerr.InvalidProducerEpoch, "%v", err)
	case kerr.ConcurrentTransactions, kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress,
		kerr.RequestTimedOut:
		return protocol.Errorf(kerr.NotEnoughReplicas, "partition could not be added to the transaction yet: %v", err)
	}
	return err
}
