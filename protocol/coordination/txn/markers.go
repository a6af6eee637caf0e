package txn

import "github.com/twmb/franz-go/pkg/kerr"

// EndCause is the reason for ending a transaction.
type EndCause uint8

const (
	CauseFailover EndCause = iota // prepared by a previous coordinator
	CauseProducer                 // the producer sent EndTxn
	CauseTimeout                  // the transaction timeout elapsed
	CauseFenced                   // a new or reinitialized producer sent InitProducerId

	NumEndCauses = iota // number of EndCause values
)

// String returns the metric label value for c.
func (c EndCause) String() string {
	return [NumEndCauses]string{"taken over", "producer", "timed out", "fenced"}[c]
}

// PendingMarkers describes the markers to write to each partition of a transaction whose prepare
// record is committed.
type PendingMarkers struct {
	TransactionalID string
	ProducerID      int64
	// ProducerEpoch is the marker epoch. It is already bumped for V2 transactions and
	// coordinator-initiated aborts.
	ProducerEpoch          int16
	Commit                 bool
	Version                int16 // transaction protocol version
	Topics                 []Topic
	RaftGroup              uint64 // must be known before resolving Topics; see AddPartitionsRequest
	Cause                  EndCause
	StartTime, PrepareTime int64 // Unix milliseconds
}

// newPendingMarkers creates the marker request for t, superseding any earlier request.
func (t *transaction) newPendingMarkers() *PendingMarkers {
	t.markers = &PendingMarkers{
		TransactionalID: t.id,
		ProducerID:      t.producerID,
		ProducerEpoch:   t.epoch,
		Commit:          t.state == prepareCommit,
		Version:         t.version,
		Topics:          t.topics,
		RaftGroup:       t.raftGroup,
		Cause:           t.cause,
		StartTime:       t.startTime,
		PrepareTime:     t.updateTime,
	}
	return t.markers
}

// TakePendingMarkers returns the marker requests queued since the last call.
func (c *Coordinator) TakePendingMarkers() []*PendingMarkers {
	all := c.pendingMarkers
	c.pendingMarkers = nil
	return all
}

// prepareTxn writes the prepare record and queues the transaction's markers once the record
// commits.
func (c *Coordinator) prepareTxn(t *transaction, prepared *txnMetadata, cause EndCause) *kerr.Error {
	if err := c.writeMetadata(t.id, prepared); err != nil {
		return err
	}
	t.cause = cause

	// Markers must wait until the decision is durable. Otherwise a new coordinator could decide
	// differently after partitions had already applied them.
	c.AfterCommit(t.id, func(err *kerr.Error) {
		if err == nil {
			c.pendingMarkers = append(c.pendingMarkers, t.newPendingMarkers())
		}
	})
	return nil
}

// abortAndFence aborts a transaction and bumps the epoch to fence its producer. See
// txnMetadata.prepareInit for lastProducerEpoch.
func (c *Coordinator) abortAndFence(now int64, t *transaction, lastProducerEpoch int16, cause EndCause) *kerr.Error {
	next, err := c.nextProducerIDIfExhausted(t)
	if err != nil {
		return err
	}
	return c.prepareTxn(t, t.prepareEndV2(now, false, next, lastProducerEpoch), cause)
}

// OnMarkersWritten completes a transaction after each of its partitions has committed a marker or
// been deleted. It is idempotent.
//
// Requests issued by a previous coordinator instance are ignored. This instance's markers may still
// be in flight, and under protocol V1 they would end the producer's next transaction.
func (c *Coordinator) OnMarkersWritten(now int64, e *PendingMarkers) {
	t := c.transactions[e.TransactionalID]
	if t == nil || !t.isPrepared() || t.markers != e {
		return
	}

	if err := c.completeTxn(now, t); err != nil {
		c.deadlines.set(t, now+retryBackoffMS)
	}
}

// completeTxn writes the completion record and resumes the requests waiting for it.
func (c *Coordinator) completeTxn(now int64, t *transaction) *kerr.Error {
	if err := c.writeMetadata(t.id, t.prepareComplete(now)); err != nil {
		return err
	}

	t.markers = nil
	c.waiters.resumeWaiters(now, t.id)
	return nil
}
