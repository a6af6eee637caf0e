package clients

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Strays is how many requests of transactions there are to one that comes twice.
const Strays = 10

// ask is client.ask, but for what happens to requests of a client that asks again: now and then the
// one that it gave up on lay in some buffer, and comes later, or even first. And whoever is asked
// may be struck by a fault over it.
func (t *transactor) ask(n metadata.NodeID, r kmsg.Request) (kmsg.Response, error) {
	w := t.World
	if w.OneIn(Strays) {
		t.strays(r)
		late := w.RandDuration(20 * time.Millisecond)
		if w.OneIn(2) {
			late = w.RandDuration(2 * transactionTimeout)
		}
		w.After(late, func() { w.comesLate(t.name, n, r) })
	}
	w.ambushed(n)
	return t.Client.Request(n, r)
}

// strays notes what a request may do that comes late. By version 1 the end of a transaction and its
// offsets cannot be told from those of the next one, which is why there is version 2 (KIP-890): a
// program of version 1 has to take another epoch before it goes on.
func (t *transactor) strays(r kmsg.Request) {
	switch r := r.(type) {
	case *kmsg.EndTxnRequest:
		t.asked = t.asked || r.Commit
		t.stale = t.stale || !t.implicit
	case *kmsg.TxnOffsetCommitRequest:
		t.stale = t.stale || !t.implicit
	}
}

// comesLate has a request reach a machine by a connection of its own. Nobody hears the answer.
func (w *Load) comesLate(name string, n metadata.NodeID, r kmsg.Request) {
	if w.Stopping {
		return
	}
	if q := w.NewClient(name).Send(n, r); q.conn != nil {
		w.After(RequestTimeout, q.conn.close)
	}
}

// ambushed strikes the machine that is about to be asked, at any moment from before it hears the
// question until after what follows from it, if there is an ambush. One that is cut off still talks
// to clients.
func (w *Load) ambushed(n metadata.NodeID) {
	if w.PendingTxnCrashes == 0 || w.Healed || !w.OneIn(3) {
		return
	}
	w.PendingTxnCrashes--
	cut, away := w.OneIn(3), w.RandDuration(6*time.Second)
	w.After(w.RandDuration(6*time.Millisecond), func() {
		m := w.Machines[n]
		switch {
		case w.Healed || m == nil || m.Process == nil:
		case cut:
			w.RecordEvent(m.Process, "is cut off: it works on a transaction")
			w.After(away, w.Isolate(n))
		default:
			w.Crash(m, world.CrashMode(w.RandIntN(2)), "it works on a transaction")
			w.After(away, func() { w.Start(m) })
		}
	})
}
