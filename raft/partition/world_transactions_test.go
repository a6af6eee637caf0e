package partition

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// transacting is what a client has that writes in transactions.
type transacting struct {
	version int8 // of transactions: 0 for none, 1, or 2 with an epoch for each
	epoch   int16
	ending  *request // the marker of the transaction that is being ended; nil if none is
}

func (c *client) unacknowledged() (n int) {
	for _, r := range c.sent {
		if !r.acked {
			n++
		}
	}
	return n
}

// endTransaction has a client end its transaction now and then, if all of it is acknowledged, and
// reports whether it may write nothing because the end is not. As Kafka's coordinators do, it
// begins no other before.
func (w *world) endTransaction(c *client) (busy bool) {
	if c.ending != nil && c.ending.acked {
		if c.ending = nil; c.version == txnVersion2 {
			c.epoch, c.next = c.epoch+1, 0
		}
	}
	began := len(c.sent) > 0 && c.sent[len(c.sent)-1].sent.marker == nil
	if c.version == 0 || c.ending != nil || !began || c.unacknowledged() > 0 || w.dice(3, "end") > 0 && !w.healing {
		return c.ending != nil
	}
	m := &batch.Marker{ProducerID: c.id, ProducerEpoch: c.epoch, CoordinatorEpoch: int32(len(c.sent) / 8), Commit: w.dice(2, "commit") > 0}
	if c.version == txnVersion2 {
		m.ProducerEpoch++
	}
	c.ending = &request{sent: batchSpec{producer: c.id, marker: m, time: int64(len(c.sent))}}
	c.sent = append(c.sent, c.ending)
	return true
}

// mayRepeat reports whether an acknowledged request may arrive again. With one epoch for all
// transactions a late marker ends whichever is open: nobody can tell (KIP-890 says so).
func (c *client) mayRepeat(r *request) bool { return r.sent.marker == nil || c.version == txnVersion2 }

// stage stages what a client, or the coordinator for it, has sent.
func (h *host) stage(s batchSpec, version int8) (Staged, *protocol.Error) {
	if s.marker == nil {
		return h.p.Stage(s.batch(), StageOptions{AppendTime: -1})
	}
	until, err := h.p.StageMarker(*s.marker, version, 0, s.time)
	return Staged{BaseOffset: until - 1, EndOffset: until}, err
}

// plainly reads of a log what became of its transactions, in the plainest way.
func plainly(log []logged) (open map[int64]int64, aborted []Aborted) {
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

// decided holds what a host knows of transactions against its log.
func (w *world) decided(h *host) {
	open, aborted := plainly(h.log[:h.p.index])
	stable := h.p.HighWatermark()
	if len(open) > 0 {
		stable = max(slices.Min(slices.Collect(maps.Values(open))), h.p.Start())
	}
	if got := h.p.LastStable(); got != stable || got < h.stable || len(open) != h.p.OpenTransactions() {
		w.t.Fatalf("the last stable offset is %d after %d, want %d: %v are open", got, h.stable, stable, open)
	}
	h.stable = stable
	aborted = slices.DeleteFunc(aborted, func(a Aborted) bool { return a.Last < h.p.Start() })
	aborted = slices.DeleteFunc(aborted, func(a Aborted) bool { return a.Last < h.p.AbortedFrom() })
	if len(aborted) > 3 {
		w.t.Fatalf("%d transactions are remembered", len(aborted))
	}
	same := func(a, b Aborted) bool { return a.ProducerID == b.ProducerID && a.First == b.First && a.Last == b.Last }
	if got := h.p.Aborted(); !slices.EqualFunc(got, aborted, same) {
		w.t.Fatalf("aborted are %+v, want %+v", got, aborted)
	}
}

// committed reads [from, to) as a consumer does that wants what is committed only: of each producer
// it passes over what lies between the first offset of an aborted transaction and its marker.
func committed(all []batch.Batch, p *Partition, from, to int64) (seen []batch.Batch) {
	aborted := slices.Clone(Overlapping(p.Aborted(), from, to))
	if from < p.AbortedFrom() {
		aborted = tried(all, p, from, to)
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

// tried has the batches tell what was aborted.
func tried(all []batch.Batch, p *Partition, from, to int64) []Aborted {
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

// checkTransactions has a consumer read from any offset on: it sees of each transaction all or
// nothing, as it ended, and everything else.
func (w *world) checkTransactions(h *host) {
	if h.p.OpenTransactions() > 0 || h.p.LastStable() != h.p.HighWatermark() {
		w.t.Fatalf("%d transactions are left open", h.p.OpenTransactions())
	}
	var all []batch.Batch
	for _, e := range h.log[:h.commit] {
		if header, ok, _ := ParseHeader(e.data); ok && header.Kind == KindRecords {
			header.forEachBatch(e.data, func(b batch.Batch) { all = append(all, b) })
		}
	}
	span := h.p.HighWatermark() - h.p.Start()
	from := h.p.Start() + int64(w.dice(256, "from"))*span/256
	to := from + int64(w.dice(256, "to"))*(h.p.HighWatermark()-from)/256
	seen := map[int64]bool{}
	for _, b := range committed(all, h.p, from, to) {
		seen[b.BaseOffset()] = true
	}
	for _, c := range w.clients {
		visible := true
		for _, r := range slices.Backward(c.sent) {
			if r.sent.marker != nil {
				visible = r.sent.marker.Commit
				continue
			}
			last := r.at + int64(r.sent.records) - 1
			if want := visible && last >= from && r.at < to && from < to; seen[r.at] != want {
				w.t.Fatalf("%q at %d is seen in [%d, %d): %v, want %v", r.sent.value, r.at, from, to, seen[r.at], want)
			}
		}
	}
}
