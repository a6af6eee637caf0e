package partition

import "github.com/troupe-mq/troupe/protocol/batch"

// check reads the committed log as a consumer would.
func (w *world) check(h *host) {
	next := int64(0)
	at := map[string]int64{}
	for i, e := range h.log[:h.commit] {
		header, ok, err := ParseHeader(e.data)
		if err != nil {
			w.t.Fatal(err)
		}
		if !ok || header.Kind != KindRecords {
			continue
		}
		if header.BaseOffset != next {
			w.t.Fatalf("entry %d begins at %d, the one before ends at %d", i+1, header.BaseOffset, next)
		}
		next, err = header.forEachBatch(e.data, func(b batch.Batch) {
			if b.Control() {
				return
			}
			records, err := b.Records()
			if err != nil || uint64(b.LeaderEpoch()) != e.term {
				w.t.Fatalf("entry %d of term %d holds epoch %d: %v", i+1, e.term, b.LeaderEpoch(), err)
			}
			value := string(records[0].Value)
			if first, ok := at[value]; ok {
				w.t.Fatalf("%q is at %d and at %d", value, first, b.BaseOffset())
			}
			at[value] = b.BaseOffset()
		})
		if err != nil {
			w.t.Fatal(err)
		}
	}
	if next != h.p.HighWatermark() {
		w.t.Fatalf("the committed log ends at %d, the high watermark is %d", next, h.p.HighWatermark())
	}
	w.checkClients(at)
}

// checkClients looks for every request where it was acknowledged, and for all of them in order.
func (w *world) checkClients(at map[string]int64) {
	for _, c := range w.clients {
		last := int64(-1)
		for _, r := range c.sent {
			if r.sent.marker != nil {
				continue
			}
			offset, ok := at[r.sent.value]
			if !r.acked || !ok || offset != r.at {
				w.t.Fatalf("%q: acknowledged %v at %d, found %v at %d", r.sent.value, r.acked, r.at, ok, offset)
			}
			if offset <= last {
				w.t.Fatalf("%q is at %d, before the one that was sent first", r.sent.value, offset)
			}
			last = offset
		}
	}
}
