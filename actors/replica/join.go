package replica

import (
	"hash/maphash"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/txn"
)

// joins are the producers whose first batch of a transaction waits until the coordinator has said
// that the partition belongs to it. Without that a batch that was late would open a transaction
// that nobody ends (KAFKA-14053). What a producer sends behind it waits, too, so that nothing is
// reordered; other producers do not wait.
type joins struct {
	ask func(txn.Join, func(*protocol.Error)) // nil where nobody coordinates transactions
	// tell has the replica's own actor take a message.
	tell func(any)
	by   map[int64]*joining // by producer
	// refused are the first batches that are to be sent again, by producer. One that nobody remembers
	// may begin anywhere, but not behind such a batch
	refused map[int64]refusedBatch
	// owners are the transactional ids of the transactions that are open here, hashed, by producer, as
	// far as this leader has heard them of the coordinator. Any client can name the producer id of
	// another: its records would be taken for the other's, and the other's for repetitions of them.
	owners map[int64]uint64
}

// refusedBatch is whose a batch was and its sequence number. The transactional id is what a client
// has the right to; any client can name the producer id of another.
type refusedBatch struct {
	transactionalID string
	sequence        int32
}

// joining is one producer that waits.
type joining struct {
	waiting []*Records // in order; it is the first that the coordinator was asked about
	// ended: a marker came since it was asked, so the answer may be about a transaction that is over
	ended bool
}

// joined brings the coordinator's answer.
type joined struct {
	producer int64
	of       *joining
	err      *protocol.Error
}

// mostRefused bounds joins.refused.
const mostRefused = 1 << 12

// ownerSeed makes hashes that nobody can look for outside this process.
var ownerSeed = maphash.MakeSeed()

// owns reports whether the coordinator has said that the producer's open transaction is that of a
// transactional id.
func (j *joins) owns(producer int64, transactionalID string) bool {
	owner, known := j.owners[producer]
	return known && owner == maphash.String(ownerSeed, transactionalID)
}

// vouch notes what the coordinator has said, until the transaction ends.
func (j *joins) vouch(producer int64, transactionalID string) {
	if j.owners == nil {
		j.owners = make(map[int64]uint64)
	}
	j.owners[producer] = maphash.String(ownerSeed, transactionalID)
}

// hold keeps a batch of a transaction back while its producer waits, or asks the coordinator first:
// of who begins a transaction here, and of who goes on with one that is not known to be its own.
// false: it is to be staged now.
func (c *records) hold(m *Records) bool {
	b, _, ok := batch.Next(m.Batches)
	if !ok {
		return false
	}
	id, continues := b.ProducerID(), c.machine.Continues(b)
	if continues && c.joins.owns(id, m.Transaction.TransactionalID) {
		return false
	}
	if j := c.joins.by[id]; j != nil {
		j.waiting = append(j.waiting, m)
		return true
	}
	if !continues && !c.machine.Begins(b) {
		return false
	}
	before, again := c.joins.refused[id]
	switch {
	case c.joins.ask == nil:
		c.refuseRecords(m, errNoTransactions)
	case again && m.Transaction.VerifyOnly && m.Transaction.TransactionalID == before.transactionalID && b.BaseSequence() > before.sequence:
		c.refuseRecords(m, protocol.Errorf(kerr.OutOfOrderSequenceNumber, "producer %d sent sequence %d, and %d is to be sent again", id, b.BaseSequence(), before.sequence))
	default:
		j := &joining{waiting: []*Records{m}}
		if c.joins.by == nil {
			c.joins.by = make(map[int64]*joining)
		}
		c.joins.by[id] = j
		c.askCoordinator(id, j)
	}
	return true
}

var errNoTransactions = protocol.Errorf(kerr.InvalidTxnState, "this node does not know the coordinators of transactions")

// errEnded refuses a batch of version 1 of transactions that a marker came before. The marker was
// that of the batch's own transaction, as the next begins only after it. The coordinator would not
// tell: to ask again could make what was aborted a part of the next one, whose epoch is the same.
var errEnded = protocol.Errorf(kerr.TransactionAbortable, "the transaction ended before its coordinator had answered")

func (c *records) askCoordinator(id int64, j *joining) {
	j.ended = false
	tell := c.joins.tell
	c.joins.ask(*j.waiting[0].Transaction, func(err *protocol.Error) { tell(&joined{id, j, err}) })
}

// stage goes on with what waits for the answer. Whoever waited in an earlier leadership was
// refused.
func (m *joined) stage(c *records) {
	j := m.of
	switch {
	case c.joins.by[m.producer] != j:
		return
	case m.err == nil && j.ended && j.waiting[0].Transaction.VerifyOnly:
		m.err = errEnded
	case m.err == nil && j.ended:
		c.askCoordinator(m.producer, j)
		return
	}
	delete(c.joins.by, m.producer)
	err := m.err
	if err != nil {
		c.refuseRecords(j.waiting[0], err)
	} else {
		err = c.stage(j.waiting[0])
	}
	if err != nil {
		c.joins.again(m.producer, j.waiting[0])
	} else {
		delete(c.joins.refused, m.producer)
		c.joins.vouch(m.producer, j.waiting[0].Transaction.TransactionalID)
	}
	for _, r := range j.waiting[1:] {
		// What comes behind a batch is not taken without it. This was not about another epoch: its
		// producer may have fenced the first one's. Nor about another transactional id: the first may
		// have named a producer that it is not.
		if err != nil && sameProducer(r.Transaction, j.waiting[0].Transaction) {
			c.refuseRecords(r, err)
		} else {
			r.stage(c)
		}
	}
}

// sameProducer reports whether two batches that name one producer id are of the same producer.
func sameProducer(a, b *txn.Join) bool {
	return a.TransactionalID == b.TransactionalID && a.ProducerEpoch == b.ProducerEpoch
}

func (m *joined) refuse(*protocol.Error) {}

// OnUndelivered implements actors.Asking: who waited was refused when the replica stopped.
func (m *joined) OnUndelivered() {}

// again remembers that a first batch is to be sent again.
func (j *joins) again(id int64, m *Records) {
	if len(j.refused) >= mostRefused || j.refused == nil {
		j.refused = make(map[int64]refusedBatch)
	}
	b, _, _ := batch.Next(m.Batches)
	j.refused[id] = refusedBatch{m.Transaction.TransactionalID, b.BaseSequence()}
}

// ended tells that a marker came. Its epoch says whether it may be that of the transaction which a
// batch waits to begin: by version 2 of transactions that has a later one, and who waits with the
// marker's own has waited for this very marker.
func (j *joins) ended(m batch.Marker, version int8) {
	delete(j.refused, m.ProducerID)
	delete(j.owners, m.ProducerID)
	if waits := j.by[m.ProducerID]; waits != nil && m.MayEnd(waits.waiting[0].Transaction.ProducerEpoch, version) {
		waits.ended = true
	}
}

// fail refuses everything that waits.
func (j *joins) fail(cause *protocol.Error) {
	for _, waits := range j.by {
		for _, m := range waits.waiting {
			m.refuse(cause)
		}
	}
	j.by, j.refused, j.owners = nil, nil, nil
}

// forProducer is what a producer is told of a transaction that its batch is not taken for, as Kafka
// does: producers do not know all errors of coordinators, and try again after NOT_ENOUGH_REPLICAS
// without looking for another leader.
func forProducer(err *protocol.Error) *protocol.Error {
	switch err.Kafka {
	case kerr.ProducerFenced:
		return protocol.Errorf(kerr.InvalidProducerEpoch, "%v", err)
	case kerr.ConcurrentTransactions, kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.RequestTimedOut:
		return protocol.Errorf(kerr.NotEnoughReplicas, "the partition could not be made part of the transaction yet: %v", err)
	}
	return err
}
