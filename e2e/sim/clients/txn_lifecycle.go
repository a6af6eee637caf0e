package clients

import (
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// One in exhaustEpochsOneIn transactional clients starts near the maximum producer epoch.
const exhaustEpochsOneIn = 12

// exhaustEpochs repeats InitProducerId until the epoch is near its maximum, so that later
// transactions roll over to a new producer ID.
func (t *txnClient) exhaustEpochs() {
	w := t.World
	last := int16(math.MaxInt16 - 1 - w.RandIntN(12))
	for tries := 0; tries < 200 && t.epoch < last && !w.Stopping; tries++ {
		if !t.initProducer() {
			t.SleepUpTo(w.ThinkTime())
			continue
		}

		var q *call
		for range min(400, last-t.epoch) {
			q = t.Send(t.coordinator, t.newInitProducerIDRequest())
		}
		if q != nil {
			t.Await(q, RequestTimeout)
		}
	}

	w.Tracef(w.Clients, "%s reached epoch %d of producer ID %d", t.name, t.epoch, t.id)
}

// newInitProducerIDRequest builds the request that fences earlier producers with this transactional
// ID.
func (t *txnClient) newInitProducerIDRequest() *kmsg.InitProducerIDRequest {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version = t.World.randomVersion(2, 5)
	r.TransactionalID = &t.name
	r.TransactionTimeoutMillis = int32(transactionTimeout.Milliseconds())
	return r
}

// One in abandonIDOneIn client restarts abandons its transactional ID, so only the brokers can end
// its open transaction.
const abandonIDOneIn = 4

// newSuccessor returns a client with a new transactional ID and group.
func (t *txnClient) newSuccessor(baseName string) *txnClient {
	w := t.World
	w.successors++
	return &txnClient{Client: w.NewClient(fmt.Sprintf("%s.%d", baseName, w.successors)), position: t.position}
}

// group returns the client's current consumer group. The name changes after an offset expires, so
// each group's offsets form a single chain.
func (t *txnClient) group() string {
	if t.expiredGroups == 0 {
		return t.name
	}
	return fmt.Sprintf("%s/%d", t.name, t.expiredGroups)
}

// fetchGroupOffset loads the group's stable offset. It retries while a previous session's
// transaction is open.
func (t *txnClient) fetchGroupOffset() bool {
	for range 40 {
		if at, ok := t.stableOffset(t.group()); ok {
			t.groupOffset = at
			if t.count > 0 && t.World.mayOffsetHaveExpired(t.group(), at) {
				t.expiredGroups++
			}
			return true
		}
		t.SleepUpTo(time.Second)
	}
	return false
}

// mayOffsetHaveExpired reports whether expiry could explain the fetched offset. Expiry before the
// retention time is a violation.
func (ld *Load) mayOffsetHaveExpired(group string, offset int64) bool {
	if !ld.OffsetsExpire || offset > 0 {
		return false
	}

	minLifetime := offsetRetention - 2*ld.maxClockSkew - time.Second
	if began, ok := ld.lastCommitBegan[group]; ok && ld.Now < began.Plus(minLifetime) {
		ld.ReportViolation(world.AtomicTransactions,
			"group %s has no offset, but a transaction committed an offset less than %s ago", group, offsetRetention)
	}
	return true
}
