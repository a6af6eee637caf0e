package partition

import "github.com/troupe-mq/troupe/protocol/batch"

// checkCommittedLog verifies that the committed log has contiguous offsets, correct epochs and no
// duplicates.
func (w *simGroup) checkCommittedLog(h *simReplica) {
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
			w.t.Fatalf("entry %d: got base offset %d, want %d", i+1, header.BaseOffset, next)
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
				w.t.Fatalf("%q is duplicated at offsets %d and %d", value, first, b.BaseOffset())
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

// checkClients verifies that all requests are stored in order at their acknowledged offsets.
func (w *simGroup) checkClients(at map[string]int64) {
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
				w.t.Fatalf("%q at offset %d precedes an earlier request", r.sent.value, offset)
			}
			last = offset
		}
	}
}
