package txn

import (
	"fmt"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol"
)

// TestTransactionsKeepTheirPromises lets producers of both versions do anything in any order while
// answers are lost, requests come late and twice, the log is slow and refuses, markers take their
// time and the coordinator moves, with epochs near their end. It holds the coordinator to:
//   - every request is answered once;
//   - what a producer was told of the end of its transaction is what every partition of it is told,
//     by every coordinator;
//   - nobody is given the epoch of somebody else, and partitions see no epoch go back;
//   - at every moment the next coordinator would know what this one does;
//   - when time has passed and markers are written, no transaction is open.
func TestTransactionsKeepTheirPromises(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{t: t, script: newScript(), outcomes: map[int32]bool{}, given: map[identity]int{}, marked: map[int64]int16{}}
		for i := range 4 {
			w.clients = append(w.clients, &client{index: i, id: fmt.Sprint("id", i/2), rises: i != 1, is: identity{None, None}})
		}
		t.Repeat(map[string]func(*rapid.T){
			"init":   func(t *rapid.T) { w.init(w.anyone(t), rapid.Bool().Draw(t, "known")) },
			"add":    func(t *rapid.T) { w.add(w.anyone(t)) },
			"end":    func(t *rapid.T) { w.end(w.anyone(t), rapid.Bool().Draw(t, "commit")) },
			"late":   func(t *rapid.T) { w.late(rapid.IntRange(0, 1<<20).Draw(t, "which")) },
			"deaf":   func(t *rapid.T) { w.anyone(t).deaf = true },
			"marked": func(*rapid.T) { w.observe(); w.script.marked() },
			"exhaust": func(t *rapid.T) {
				w.exhaust(w.anyone(t).id, rapid.Int16Range(maxProducerEpoch-1, maxProducerEpoch).Draw(t, "epoch"))
			},
			"room":  func(t *rapid.T) { w.core.SetReadOnly(rapid.Bool().Draw(t, "read-only")) },
			"ids":   func(t *rapid.T) { w.none = rapid.IntRange(0, 3).Draw(t, "none") == 0 },
			"wait":  func(t *rapid.T) { w.wait(rapid.Int64Range(1, 4000).Draw(t, "ms")) },
			"hold":  func(*rapid.T) { w.hold = true },
			"write": func(*rapid.T) { w.hold = false; w.release(nil) },
			"fail":  func(*rapid.T) { w.release(protocol.Errorf(kerr.RequestTimedOut, "told to")) },
			"move":  func(*rapid.T) { w.restart() },
			"":      func(*rapid.T) { w.check() },
		})
		w.heal()
	})
}

type identity struct {
	producer int64
	epoch    int16
}

// client is a producer as it sees itself.
type client struct {
	index int
	id    string
	rises bool // it speaks version 2
	is    identity
	txn   int32 // the partition of its open transaction, which is of no other; 0 if it has none
	added bool  // it was told that the partition is in the transaction
	ends  *bool // it asked for the transaction to be committed, or not, and can only ask again
	deaf  bool  // it does not hear the next answer, and asks again
}

type world struct {
	*script
	t        *rapid.T
	clients  []*client
	txns     int32
	outcomes map[int32]bool   // how transactions ended, by what partitions were told
	told     []func()         // checks of what producers were told, for when all is over
	given    map[identity]int // who was given an epoch
	marked   map[int64]int16  // the newest epoch of a producer id that partitions know
	sent     []func()         // requests of version 2, which may come again at any time
	open     int              // requests without an answer
}

func (w *world) anyone(t *rapid.T) *client { return rapid.SampledFrom(w.clients).Draw(t, "who") }

// once returns what must be called once.
func (w *world) once(what string) func() {
	w.open++
	called := false
	return func() {
		if called {
			w.t.Fatalf("%s was answered twice", what)
		}
		called = true
		w.open--
	}
}

// hears reports whether a client takes the answer to what it asked as such.
func (w *world) hears(c *client, was identity) bool {
	if c.deaf {
		c.deaf = false
		return false
	}
	return c.is == was
}

func (w *world) init(c *client, known bool) {
	was := c.is
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version, r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch = 5, &c.id, 5000, None, None
	if known {
		r.ProducerID, r.ProducerEpoch = was.producer, was.epoch
	}
	answered := w.once("init")
	w.core.InitProducerID(w.now, r, func(r kmsg.Response) {
		answered()
		out := r.(*kmsg.InitProducerIDResponse)
		if out.ErrorCode == 0 && w.hears(c, was) {
			w.becomes(c, identity{out.ProducerID, out.ProducerEpoch})
		}
	})
}

// becomes gives a client an epoch that nobody else was given.
func (w *world) becomes(c *client, is identity) {
	if who, has := w.given[is]; has && who != c.index || is.epoch > maxProducerEpoch || is.epoch < 0 {
		w.t.Fatalf("client %d was given %v, which client %d has", c.index, is, who)
	}
	w.given[is] = c.index
	c.is, c.txn, c.added, c.ends = is, 0, false, nil
}

func (w *world) add(c *client) {
	if c.ends != nil {
		return
	}
	if c.txn == 0 {
		w.txns++
		c.txn, c.added = w.txns, false
	}
	txn := c.txn
	a := AddPartitionsRequest{c.id, c.is.producer, c.is.epoch, 0, []Topic{{"t", []int32{c.txn}}}, 0}
	if c.rises {
		a.Version = 2
	}
	w.send(c.rises, func() {
		answered := w.once("add")
		w.core.AddPartitions(w.now, a, func(err *kerr.Error) {
			answered()
			if err == nil && c.txn == txn {
				c.added = true
			}
		})
	})
}

// send sends a request, of version 2 perhaps once more later.
func (w *world) send(again bool, request func()) {
	if again {
		w.sent = append(w.sent, request)
	}
	request()
}

func (w *world) late(which int) {
	if len(w.sent) > 0 {
		w.sent[which%len(w.sent)]()
	}
}

func (w *world) end(c *client, commit bool) {
	was, txn := c.is, c.txn
	if c.ends != nil {
		commit = *c.ends
	}
	r := kmsg.NewPtrEndTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = 4, c.id, was.producer, was.epoch, commit
	if c.rises {
		r.Version = 5
	}
	if !c.added && (commit || !c.rises) {
		return // by version 1 there is nothing to ask for, by version 2 an abort raises the epoch
	}
	c.ends = &commit
	w.send(c.rises, func() {
		answered := w.once("end")
		w.core.EndTxn(w.now, r, func(r kmsg.Response) {
			answered()
			out := r.(*kmsg.EndTxnResponse)
			if out.ErrorCode != 0 {
				return
			}
			w.told = append(w.told, func() {
				if got, ended := w.outcomes[txn]; ended && got != commit || commit && txn != 0 && !ended {
					w.t.Fatalf("client %d was told that its transaction %d ended with commit=%v; partitions: %v, %v", c.index, txn, commit, got, ended)
				}
			})
			if !w.hears(c, was) {
				return
			}
			if c.txn, c.ends = 0, nil; c.rises {
				w.becomes(c, identity{out.ProducerID, out.ProducerEpoch})
			}
		})
	})
}

// exhaust uses epochs up, if no transaction is open.
func (w *world) exhaust(id string, epoch int16) {
	t := w.core.transactions[id]
	if t == nil || !t.isIdle() || t.epoch >= epoch || !w.core.Writable() {
		return
	}
	to := *t.txnMetadata
	to.epoch, to.lastProducerEpoch = epoch, None
	if err := w.core.writeMetadata(id, &to); err != nil {
		w.t.Fatal(err)
	}
}

// observe has partitions take the markers that were asked for.
func (w *world) observe() {
	for _, e := range w.endings {
		if e.ProducerEpoch < w.marked[e.ProducerID] {
			w.t.Fatalf("a marker of epoch %d after one of %d", e.ProducerEpoch, w.marked[e.ProducerID])
		}
		w.marked[e.ProducerID] = e.ProducerEpoch
		for _, txn := range e.Topics[0].Partitions {
			if got, ended := w.outcomes[txn]; ended && got != e.Commit {
				w.t.Fatalf("transaction %d ended twice: commit=%v, then %v", txn, got, e.Commit)
			}
			w.outcomes[txn] = e.Commit
		}
	}
}

func (w *world) check() {
	w.settle()
	w.out = nil
	w.observe()
	if err := w.differs(); err != nil {
		w.t.Fatal(err)
	}
}

// heal lets everything come to its end.
func (w *world) heal() {
	w.hold, w.none = false, false
	w.core.SetReadOnly(false)
	w.release(nil)
	for range 3 {
		w.wait(10_000) // beyond every time-out
		w.settle()
		w.observe()
		w.script.marked()
	}
	w.check()
	if s := w.core.Stats(math.MaxInt); s.OpenCount != 0 || w.open != 0 {
		w.t.Fatalf("%d requests were never answered, these transactions are open: %+v", w.open, s.Open)
	}
	for _, holds := range w.told {
		holds()
	}
}
