package clients

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// One in DuplicateOneIn transactional requests is sent twice.
const DuplicateOneIn = 10

// requestWithFaults is Client.Request with fault injection. It may send a duplicate that arrives
// before or after the request, as happens with client retries, and may crash or isolate the target
// node.
func (t *txnClient) requestWithFaults(n metadata.NodeID, r kmsg.Request) (kmsg.Response, error) {
	w := t.World
	if w.OneIn(DuplicateOneIn) {
		t.recordDuplicate(r)
		delay := w.RandDuration(20 * time.Millisecond)
		if w.OneIn(2) {
			delay = w.RandDuration(2 * transactionTimeout)
		}
		w.After(delay, func() { w.sendDuplicate(t.name, n, r) })
	}

	w.maybeFailNode(n)
	return t.Client.Request(n, r)
}

// recordDuplicate records the possible effects of a delayed request. In transaction version 1,
// EndTxn and TxnOffsetCommit could apply to the next transaction (fixed by KIP-890), so the client
// must obtain a new epoch first.
func (t *txnClient) recordDuplicate(r kmsg.Request) {
	switch r := r.(type) {
	case *kmsg.EndTxnRequest:
		t.commitMayApply = t.commitMayApply || r.Commit
		t.needsNewEpoch = t.needsNewEpoch || !t.useV2
	case *kmsg.TxnOffsetCommitRequest:
		t.needsNewEpoch = t.needsNewEpoch || !t.useV2
	}
}

// sendDuplicate sends r on a new connection and ignores the response.
func (ld *Load) sendDuplicate(name string, n metadata.NodeID, r kmsg.Request) {
	if ld.Stopping {
		return
	}
	if q := ld.NewClient(name).Send(n, r); q.conn != nil {
		ld.After(RequestTimeout, q.conn.close)
	}
}

// maybeFailNode may consume a pending transaction fault to crash or isolate node n before, during
// or after the next request. An isolated node remains reachable by clients.
func (ld *Load) maybeFailNode(n metadata.NodeID) {
	if ld.PendingTxnCrashes == 0 || ld.Healed || !ld.OneIn(3) {
		return
	}

	ld.PendingTxnCrashes--
	isolate := ld.OneIn(3)
	downtime := ld.RandDuration(6 * time.Second)
	ld.After(ld.RandDuration(6*time.Millisecond), func() {
		m := ld.Machines[n]
		switch {
		case ld.Healed || m == nil || m.Process == nil:
			// Faults have ended, or there is no process to fail.
		case isolate:
			ld.RecordEvent(m.Process, "isolated during a transactional request")
			ld.After(downtime, ld.Isolate(n))
		default:
			ld.Crash(m, world.CrashMode(ld.RandIntN(2)), "crash during a transactional request")
			ld.After(downtime, func() { ld.Start(m) })
		}
	})
}
