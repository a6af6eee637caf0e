package partition

import "github.com/troupe-mq/troupe/protocol/batch"

// checkCommittedLog verifies that the committed log has contiguous offsets, correct epochs and no
// duplicates.
func (g *simGroup) checkCommittedLog(h *simReplica) {
	next := int64(0)
	at := map[string]int64{}
	for i, e := range h.log[:h.commit] {
		header, ok, err := ParseHeader(e.data)
		if err != nil {
			g.t.Fatal(err)
		}
		if !ok || header.Kind != KindRecords {
			continue
		}

		if header.BaseOffset != next {
			g.t.Fatalf("entry %d: got base offset %d, want %d", i+1, header.BaseOffset, next)
		}

		next, err = header.forEachBatch(e.data, func(b batch.Batch) {
			if b.Control() {
				return
			}
			records, err := b.Records()
			if err != nil {
				g.t.Fatalf("decode entry %d: %v", i+1, err)
			}
			if uint64(b.LeaderEpoch()) != e.term {
				g.t.Fatalf("entry %d: leader epoch = %d, want its term %d", i+1, b.LeaderEpoch(), e.term)
			}

			value := string(records[0].Value)
			if first, ok := at[value]; ok {
				g.t.Fatalf("%q is duplicated at offsets %d and %d", value, first, b.BaseOffset())
			}
			at[value] = b.BaseOffset()
		})
		if err != nil {
			g.t.Fatal(err)
		}
	}

	if next != h.p.HighWatermark() {
		g.t.Fatalf("the committed log ends at %d, the high watermark is %d", next, h.p.HighWatermark())
	}
	g.checkClients(at)
}

// checkClients verifies that all requests are stored in order at their acknowledged offsets.
func (g *simGroup) checkClients(at map[string]int64) {
	for _, c := range g.clients {
		last := int64(-1)
		for _, r := range c.sent {
			if r.sent.marker != nil {
				continue
			}

			offset, ok := at[r.sent.value]
			if !r.acked {
				g.t.Fatalf("%q was never acknowledged", r.sent.value)
			}
			if !ok {
				g.t.Fatalf("%q was acknowledged at offset %d, but is not in the log", r.sent.value, r.at)
			}
			if offset != r.at {
				g.t.Fatalf("%q is at offset %d, want the acknowledged offset %d", r.sent.value, offset, r.at)
			}
			if offset <= last {
				g.t.Fatalf("%q at offset %d precedes an earlier request", r.sent.value, offset)
			}
			last = offset
		}
	}
}
