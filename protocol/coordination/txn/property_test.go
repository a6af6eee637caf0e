package txn

import (
	"fmt"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// TestTransactionInvariants runs random V1 and V2 producer operations with lost responses, delayed
// and duplicate requests, slow and failed writes, delayed markers, failovers and epoch exhaustion.
// It checks that:
//   - every request receives exactly one response;
//   - the markers from every coordinator match the outcome reported to the producer;
//   - no epoch is assigned to two producers, and marker epochs never decrease;
//   - replaying the log always reproduces the live state;
//   - all transactions eventually complete.
func TestTransactionInvariants(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		w := &txnModel{
			t:            t,
			script:       newScript(),
			outcomes:     map[int32]bool{},
			epochOwners:  map[identity]int{},
			markerEpochs: map[int64]int16{},
		}
		for i := range 4 {
			w.clients = append(w.clients, &client{
				index: i, id: fmt.Sprint("id", i/2), usesV2: i != 1, identity: identity{None, None},
			})
		}
		t.Repeat(map[string]func(*rapid.T){
			"init":          func(t *rapid.T) { w.init(w.drawClient(t), rapid.Bool().Draw(t, "known")) },
			"add":           func(t *rapid.T) { w.add(w.drawClient(t)) },
			"end":           func(t *rapid.T) { w.end(w.drawClient(t), rapid.Bool().Draw(t, "commit")) },
			"late":          func(t *rapid.T) { w.redeliver(rapid.IntRange(0, 1<<20).Draw(t, "which")) },
			"drop-response": func(t *rapid.T) { w.drawClient(t).dropResponse = true },
			"marked": func(*rapid.T) {
				w.checkMarkers()
				w.script.completeMarkers()
			},
			"exhaust": func(t *rapid.T) {
				w.advanceEpoch(w.drawClient(t).id,
					rapid.Int16Range(maxProducerEpoch-1, maxProducerEpoch).Draw(t, "epoch"))
			},
			"read-only": func(t *rapid.T) { w.coordinator.SetReadOnly(rapid.Bool().Draw(t, "read-only")) },
			"ids":       func(t *rapid.T) { w.noProducerIDs = rapid.IntRange(0, 3).Draw(t, "none") == 0 },
			"wait":      func(t *rapid.T) { w.advanceTime(rapid.Int64Range(1, 4000).Draw(t, "ms")) },
			"hold":      func(*rapid.T) { w.holdWrites = true },
			"write":     func(*rapid.T) { w.holdWrites = false; w.finishWrites(nil) },
			"fail":      func(*rapid.T) { w.finishWrites(protocol.Errorf(kerr.RequestTimedOut, "injected failure")) },
			"move":      func(*rapid.T) { w.restart() },
			"":          func(*rapid.T) { w.check() },
		})
		w.drainAndVerify()
	})
}

type identity struct {
	producer int64
	epoch    int16
}

// client models the client-side state of a producer.
type client struct {
	index           int
	id              string
	usesV2          bool // uses transaction protocol V2
	identity        identity
	txn             int32 // unique partition that identifies the open transaction, or 0
	added           bool  // AddPartitions succeeded
	requestedCommit *bool // outcome of the outstanding EndTxn, which retries must repeat
	dropResponse    bool  // the next response is lost
}

type txnModel struct {
	*script
	t            *rapid.T
	clients      []*client
	txns         int32
	outcomes     map[int32]bool   // marker outcome by transaction; true is commit
	finalChecks  []func()         // checks of EndTxn responses, run at the end
	epochOwners  map[identity]int // client index for each assigned epoch
	markerEpochs map[int64]int16  // latest marker epoch by producer ID
	sent         []func()         // V2 requests, which may be redelivered at any time
	unanswered   int              // number of outstanding requests
}

func (m *txnModel) drawClient(t *rapid.T) *client {
	return rapid.SampledFrom(m.clients).Draw(t, "client")
}

// expectOneResponse registers a request and returns a function that must be called exactly once.
func (m *txnModel) expectOneResponse(request string) func() {
	m.unanswered++
	called := false
	return func() {
		if called {
			m.t.Fatalf("%s received two responses", request)
		}
		called = true
		m.unanswered--
	}
}

// acceptsResponse reports whether c receives a response and still has the identity that sent the
// request.
func (m *txnModel) acceptsResponse(c *client, previous identity) bool {
	if c.dropResponse {
		c.dropResponse = false
		return false
	}
	return c.identity == previous
}

func (m *txnModel) init(c *client, known bool) {
	previous := c.identity
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version, r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch = 5, &c.id, 5000, None, None
	if known {
		r.ProducerID, r.ProducerEpoch = previous.producer, previous.epoch
	}
	answered := m.expectOneResponse("init")
	m.coordinator.InitProducerID(m.now, r, func(r kmsg.Response) {
		answered()
		out := r.(*kmsg.InitProducerIDResponse)
		if out.ErrorCode == 0 && m.acceptsResponse(c, previous) {
			m.assignIdentity(c, identity{out.ProducerID, out.ProducerEpoch})
		}
	})
}

// assignIdentity gives c a producer ID and epoch, checking that they are valid and unique.
func (m *txnModel) assignIdentity(c *client, assigned identity) {
	if owner, has := m.epochOwners[assigned]; has && owner != c.index || assigned.epoch > maxProducerEpoch ||
		assigned.epoch < 0 {
		m.t.Fatalf("client %d was assigned %v, which is invalid or owned by client %d", c.index, assigned, owner)
	}
	m.epochOwners[assigned] = c.index
	c.identity, c.txn, c.added, c.requestedCommit = assigned, 0, false, nil
}

func (m *txnModel) add(c *client) {
	if c.requestedCommit != nil {
		return
	}
	if c.txn == 0 {
		m.txns++
		c.txn, c.added = m.txns, false
	}
	txn := c.txn
	a := AddPartitionsRequest{c.id, c.identity.producer, c.identity.epoch, 0, []Topic{{"t", []int32{c.txn}}}, 0}
	if c.usesV2 {
		a.Version = 2
	}
	m.send(c.usesV2, func() {
		answered := m.expectOneResponse("add")
		m.coordinator.AddPartitions(m.now, a, func(err *kerr.Error) {
			answered()
			if err == nil && c.txn == txn {
				c.added = true
			}
		})
	})
}

// send runs request and, if mayRedeliver is set, saves it for redelivery.
func (m *txnModel) send(mayRedeliver bool, request func()) {
	if mayRedeliver {
		m.sent = append(m.sent, request)
	}
	request()
}

func (m *txnModel) redeliver(which int) {
	if len(m.sent) > 0 {
		m.sent[which%len(m.sent)]()
	}
}

func (m *txnModel) end(c *client, commit bool) {
	previous, txn := c.identity, c.txn
	if c.requestedCommit != nil {
		commit = *c.requestedCommit
	}
	r := kmsg.NewPtrEndTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit =
		4, c.id, previous.producer, previous.epoch, commit
	if c.usesV2 {
		r.Version = 5
	}
	if !c.added && (commit || !c.usesV2) {
		return // only a V2 abort is valid without partitions; it bumps the epoch
	}
	c.requestedCommit = &commit
	m.send(c.usesV2, func() {
		answered := m.expectOneResponse("end")
		m.coordinator.EndTxn(m.now, r, func(r kmsg.Response) {
			answered()
			out := r.(*kmsg.EndTxnResponse)
			if out.ErrorCode != 0 {
				return
			}
			m.finalChecks = append(m.finalChecks, func() {
				if got, ended := m.outcomes[txn]; ended && got != commit || commit && txn != 0 && !ended {
					m.t.Fatalf(
						"client %d: transaction %d acknowledged with commit=%v, but marker has commit=%v, written=%v",
						c.index, txn, commit, got, ended)
				}
			})
			if !m.acceptsResponse(c, previous) {
				return
			}
			if c.txn, c.requestedCommit = 0, nil; c.usesV2 {
				m.assignIdentity(c, identity{out.ProducerID, out.ProducerEpoch})
			}
		})
	})
}

// advanceEpoch raises the epoch of id if it has no open transaction.
func (m *txnModel) advanceEpoch(id string, epoch int16) {
	t := m.coordinator.transactions[id]
	if t == nil || !t.isIdle() || t.epoch >= epoch || !m.coordinator.Writable() {
		return
	}
	to := *t.txnMetadata
	to.epoch, to.lastProducerEpoch = epoch, None
	if err := m.coordinator.writeMetadata(id, &to); err != nil {
		m.t.Fatal(err)
	}
}

// checkMarkers validates and records the pending markers.
func (m *txnModel) checkMarkers() {
	for _, e := range m.markers {
		if e.ProducerEpoch < m.markerEpochs[e.ProducerID] {
			m.t.Fatalf("marker epoch regressed to %d from %d", e.ProducerEpoch, m.markerEpochs[e.ProducerID])
		}
		m.markerEpochs[e.ProducerID] = e.ProducerEpoch
		for _, txn := range e.Topics[0].Partitions {
			if got, ended := m.outcomes[txn]; ended && got != e.Commit {
				m.t.Fatalf("transaction %d ended twice: commit=%v, then %v", txn, got, e.Commit)
			}
			m.outcomes[txn] = e.Commit
		}
	}
}

func (m *txnModel) check() {
	m.flushWrites()
	m.out = nil
	m.checkMarkers()
	if err := m.checkReplay(); err != nil {
		m.t.Fatal(err)
	}
}

// drainAndVerify clears all faults, lets transactions complete and runs the final checks.
func (m *txnModel) drainAndVerify() {
	m.holdWrites, m.noProducerIDs = false, false
	m.coordinator.SetReadOnly(false)
	m.finishWrites(nil)
	for range 3 {
		m.advanceTime(10_000) // exceeds every timeout
		m.flushWrites()
		m.checkMarkers()
		m.script.completeMarkers()
	}
	m.check()
	if s := m.coordinator.Stats(math.MaxInt); s.OpenCount != 0 || m.unanswered != 0 {
		m.t.Fatalf("got %d unanswered requests and open transactions %+v, want none", m.unanswered, s.Open)
	}
	for _, check := range m.finalChecks {
		check()
	}
}
