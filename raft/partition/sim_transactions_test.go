package partition

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// clientTxnState is the state of a transactional client.
type clientTxnState struct {
	version       int8 // transaction version; 0 if non-transactional
	epoch         int16
	pendingMarker *request // in-flight marker, or nil
}

func (c *client) unacknowledged() (n int) {
	for _, r := range c.sent {
		if !r.acked {
			n++
		}
	}
	return n
}

// endTransaction randomly ends a fully acknowledged transaction and reports whether a marker is in
// flight. As in Kafka, the next transaction must wait for the marker.
func (g *simGroup) endTransaction(c *client) (busy bool) {
	if c.pendingMarker != nil && c.pendingMarker.acked {
		c.pendingMarker = nil
		if c.version == txnVersion2 {
			c.epoch, c.next = c.epoch+1, 0
		}
	}

	began := len(c.sent) > 0 && c.sent[len(c.sent)-1].sent.marker == nil
	if c.version == 0 || c.pendingMarker != nil || !began || c.unacknowledged() > 0 ||
		g.drawInt(3, "end") > 0 && !g.healing {
		return c.pendingMarker != nil
	}

	m := &batch.Marker{
		ProducerID:       c.id,
		ProducerEpoch:    c.epoch,
		CoordinatorEpoch: int32(len(c.sent) / 8),
		Commit:           g.drawInt(2, "commit") > 0,
	}
	if c.version == txnVersion2 {
		m.ProducerEpoch++
	}
	c.pendingMarker = &request{sent: batchSpec{producer: c.id, marker: m, time: int64(len(c.sent))}}
	c.sent = append(c.sent, c.pendingMarker)
	return true
}

// mayRepeat reports whether an acknowledged request can safely be duplicated. In version 1, a
// delayed marker would undetectably end the next transaction (KIP-890).
func (c *client) mayRepeat(r *request) bool { return r.sent.marker == nil || c.version == txnVersion2 }

// stage stages a batch or marker.
func (r *simReplica) stage(s batchSpec, version int8) (Staged, *protocol.Error) {
	if s.marker == nil {
		return r.p.Stage(s.batch(), StageOptions{AppendTime: -1})
	}
	until, err := r.p.StageMarker(*s.marker, version, 0, s.time)
	return Staged{BaseOffset: until - 1, EndOffset: until}, err
}

// modelTransactions is the reference implementation for a log's open and aborted transactions.
func modelTransactions(log []simEntry) (open map[int64]int64, aborted []Aborted) {
	open = map[int64]int64{}
	for _, e := range log {
		h, ok, _ := ParseHeader(e.data)
		if !ok || h.Kind != KindRecords {
			continue
		}
		h.forEachBatch(e.data, func(b batch.Batch) {
			first, ongoing := open[b.ProducerID()]
			switch m, marker := b.Marker(); {
			case marker && ongoing && !m.Commit:
				aborted = append(aborted, Aborted{ProducerID: b.ProducerID(), First: first, Last: b.BaseOffset()})
				fallthrough
			case marker:
				delete(open, b.ProducerID())
			case b.Transactional() && !ongoing:
				open[b.ProducerID()] = b.BaseOffset()
			}
		})
	}
	return open, aborted
}

// checkTxnState compares h's transaction state with the reference model.
func (g *simGroup) checkTxnState(h *simReplica) {
	open, aborted := modelTransactions(h.log[:h.p.index])
	stable := h.p.HighWatermark()
	if len(open) > 0 {
		stable = max(slices.Min(slices.Collect(maps.Values(open))), h.p.Start())
	}

	if got := h.p.LastStable(); got != stable {
		g.t.Fatalf("last stable offset = %d, want %d; open transactions: %v", got, stable, open)
	}
	if stable < h.stable {
		g.t.Fatalf("the last stable offset decreased from %d to %d", h.stable, stable)
	}
	if got := h.p.OpenTransactions(); got != len(open) {
		g.t.Fatalf("open transactions = %v, want %v", got, len(open))
	}
	h.stable = stable

	aborted = slices.DeleteFunc(aborted, func(a Aborted) bool { return a.Last < h.p.Start() })
	aborted = slices.DeleteFunc(aborted, func(a Aborted) bool { return a.Last < h.p.AbortedFrom() })
	if len(aborted) > 3 {
		g.t.Fatalf("got %d tracked aborts, want at most 3", len(aborted))
	}
	same := func(a, b Aborted) bool { return a.ProducerID == b.ProducerID && a.First == b.First && a.Last == b.Last }
	if got := h.p.Aborted(); !slices.EqualFunc(got, aborted, same) {
		g.t.Fatalf("got aborted transactions %+v, want %+v", got, aborted)
	}
}

// readCommitted reads [from, to) like a read_committed consumer, skipping markers and aborted
// batches.
func readCommitted(all []batch.Batch, p *Partition, from, to int64) (seen []batch.Batch) {
	aborted := slices.Clone(Overlapping(p.Aborted(), from, to))
	if from < p.AbortedFrom() {
		aborted = scanAborts(all, p, from, to)
	}
	slices.SortFunc(aborted, func(a, b Aborted) int { return int(a.First - b.First) })
	hidden := map[int64]bool{}

	for _, b := range all {
		if b.LastOffset() < from || b.BaseOffset() >= to || from >= to {
			continue
		}
		for len(aborted) > 0 && aborted[0].First <= b.LastOffset() {
			hidden[aborted[0].ProducerID] = true
			aborted = aborted[1:]
		}

		m, marker := b.Marker()
		if marker && !m.Commit {
			delete(hidden, b.ProducerID())
		}
		if !b.Control() && !(b.Transactional() && hidden[b.ProducerID()]) {
			seen = append(seen, b)
		}
	}
	return seen
}

// scanAborts finds the aborted transactions in [from, to) with an AbortScanner.
func scanAborts(all []batch.Batch, p *Partition, from, to int64) []Aborted {
	var t AbortScanner
	for _, b := range all {
		switch {
		case b.LastOffset() < from || b.BaseOffset() >= p.AbortedFrom() && b.BaseOffset() >= to:
		case b.BaseOffset() < to:
			t.AddBatch(b)
		default:
			t.AddTrailingBatch(b)
		}
	}
	return t.Aborted(p.Aborted())
}

// checkTransactions verifies that a read_committed consumer sees exactly the committed and
// non-transactional batches of a random range.
func (g *simGroup) checkTransactions(h *simReplica) {
	if got := h.p.OpenTransactions(); got != 0 {
		g.t.Fatalf("open transactions = %v, want 0", got)
	}
	if got := h.p.LastStable(); got != h.p.HighWatermark() {
		g.t.Fatalf("last stable offset = %v, want %v", got, h.p.HighWatermark())
	}

	var all []batch.Batch
	for _, e := range h.log[:h.commit] {
		if header, ok, _ := ParseHeader(e.data); ok && header.Kind == KindRecords {
			header.forEachBatch(e.data, func(b batch.Batch) { all = append(all, b) })
		}
	}

	span := h.p.HighWatermark() - h.p.Start()
	from := h.p.Start() + int64(g.drawInt(256, "from"))*span/256
	to := from + int64(g.drawInt(256, "to"))*(h.p.HighWatermark()-from)/256
	seen := map[int64]bool{}
	for _, b := range readCommitted(all, h.p, from, to) {
		seen[b.BaseOffset()] = true
	}

	// In reverse order, each marker precedes the batches whose outcome it decides.
	for _, c := range g.clients {
		visible := true
		for _, r := range slices.Backward(c.sent) {
			if r.sent.marker != nil {
				visible = r.sent.marker.Commit
				continue
			}
			last := r.at + int64(r.sent.records) - 1
			if want := visible && last >= from && r.at < to && from < to; seen[r.at] != want {
				g.t.Fatalf("visibility of %q at offset %d in [%d, %d): got %v, want %v",
					r.sent.value, r.at, from, to, seen[r.at], want)
			}
		}
	}
}
