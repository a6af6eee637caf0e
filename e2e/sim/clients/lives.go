package clients

import (
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// worn is how many programs there are to one whose producer id is nearly used up when it comes to
// work.
const worn = 12

// wearOut has the transactional id use up nearly all epochs of its producer id, by asking for one
// after the other: in its transactions it comes to the last one, and goes on with another id.
func (t *transactor) wearOut() {
	w := t.World
	last := int16(math.MaxInt16 - 1 - w.RandIntN(12))
	for tries := 0; tries < 200 && t.epoch < last && !w.Quiet; tries++ {
		if !t.begin() {
			t.SleepUpTo(w.Think())
			continue
		}
		var q *call
		for range min(400, last-t.epoch) {
			q = t.Send(t.coordinator, t.initialisation())
		}
		if q != nil {
			t.Await(q, RequestTimeout)
		}
	}
	w.Tracef(w.Clients, "%s has come to epoch %d of producer id %d", t.name, t.epoch, t.id)
}

// initialisation is the request of whoever wants to be the only one with the transactional id.
func (t *transactor) initialisation() *kmsg.InitProducerIDRequest {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version, r.TransactionalID, r.TransactionTimeoutMillis = t.World.randomVersion(2, 5), &t.name, int32(transactionTimeout.Milliseconds())
	return r
}

// successors is how many lives of programs there are to one after which nobody comes back to the
// transactional id: what it left open is ended by the brokers, or never.
const successors = 4

// succeeded returns a program with another transactional id and group, which begins anew.
func (t *transactor) succeeded(family string) *transactor {
	w := t.World
	w.successors++
	return &transactor{Client: w.NewClient(fmt.Sprintf("%s.%d", family, w.successors)), position: t.position}
}

// group is the one whose offset a transactor moves. When it finds that offset gone it begins anew
// with another group, so that the offsets of each make one chain.
func (t *transactor) group() string {
	if t.lapses == 0 {
		return t.name
	}
	return fmt.Sprintf("%s/%d", t.name, t.lapses)
}

// resume asks how far the group has got. While a former life's transaction is open nobody can tell.
func (t *transactor) resume() bool {
	for range 40 {
		if at, ok := t.stableOffset(t.group()); ok {
			if t.at = at; t.count > 0 && t.World.lapsed(t.group(), at) {
				t.lapses++
			}
			return true
		}
		t.SleepUpTo(time.Second)
	}
	return false
}

// lapsed reports whether a transactor's group, of which this offset has just been told, may have
// lost a later one with time. To have lost it before its time is a violation.
func (w *Load) lapsed(group string, told int64) bool {
	if !w.Expiring || told > 0 {
		return false
	}
	if began, ever := w.moved[group]; ever && w.Now < began.Plus(offsetsKept-2*w.strayed-time.Second) {
		w.ReportViolation(world.AtomicTransactions, "group %s has no offset, and a transaction that began less than %s ago committed one", group, offsetsKept)
	}
	return true
}
