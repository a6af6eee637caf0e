package partition

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// recordEpoch is the offset and leader epoch of a committed record.
type recordEpoch struct {
	offset int64
	epoch  int32
}

// appliedRecords returns all records that h has applied, including trimmed records, in order.
func (g *simGroup) appliedRecords(h *simReplica) (all []recordEpoch) {
	for _, e := range h.log[:h.p.index] {
		header, ok, err := ParseHeader(e.data)
		if err != nil {
			g.t.Fatal(err)
		}
		if !ok || header.Kind != KindRecords {
			continue
		}
		header.forEachBatch(e.data, func(b batch.Batch) {
			for o := b.BaseOffset(); o < b.NextOffset(); o++ {
				all = append(all, recordEpoch{offset: o, epoch: b.LeaderEpoch()})
			}
		})
	}
	return all
}

// checkEpochs verifies EpochEnd and EpochOf against h's applied records.
func (g *simGroup) checkEpochs(h *simReplica) {
	all := g.appliedRecords(h)
	ends := map[int32]int64{} // end offset by epoch
	for _, r := range all {
		ends[r.epoch] = r.offset + 1
	}
	current, end := int32(h.term), h.p.HighWatermark()
	epochEnd := func(epoch int32) (int32, int64) { return EpochEnd(h.p.Epochs(), epoch, current, end) }

	// An epoch with records ends after its last record.
	for epoch, last := range ends {
		want := max(last, h.p.Start())
		if epoch == current {
			want = end
		}
		if got, at := epochEnd(epoch); got != epoch || at != want {
			g.t.Fatalf("epoch %d ends at (%d, %d), want (%d, %d): log [%d, %d), epochs %v",
				epoch, got, at, epoch, want, h.p.Start(), end, h.p.Epochs())
		}
	}

	// Every earlier epoch has an end, even without records.
	for epoch := int32(0); epoch < current; epoch++ {
		got, at := epochEnd(epoch)
		if got < 0 || got > epoch {
			g.t.Fatalf("EpochEnd(%d) returned epoch %d, want 0 to %d", epoch, got, epoch)
		}
		if at > end {
			g.t.Fatalf("epoch %d ends at offset %d, want at most the log end %d", epoch, at, end)
		}
	}

	for _, epoch := range []int32{-1, current + 1, current + 100} {
		if got, at := epochEnd(epoch); got != -1 || at != -1 {
			g.t.Fatalf("unknown epoch %d: got (%d, %d), want (-1, -1)", epoch, got, at)
		}
	}

	for _, r := range all {
		if got := EpochOf(h.p.Epochs(), r.offset); r.offset >= h.p.Start() && got != r.epoch {
			g.t.Fatalf("EpochOf(%d) = %d, want %d", r.offset, got, r.epoch)
		}
	}
}

// After any elections, trims, crashes and snapshots, EpochEnd never reports truncation to a
// consumer that has read only committed records.
func TestEpochsAgreeWithTheLog(t *testing.T) {
	proptest.Check(t, longtest.Size(10, 100), func(t *rapid.T) {
		w := newSimGroup(t)
		for range 50 + 2*uniformByte.Draw(t, "steps") {
			w.step()
			w.checkEpochs(w.replicas[uniformByte.Draw(t, "replica")%len(w.replicas)])
		}

		for range 2 { // Trim the old records, then the entire log.
			h := w.heal()
			w.checkEpochs(h)
			if _, _, err := h.p.StageTrim(-1); err != nil {
				t.Fatal(err)
			}
		}
		w.checkEpochs(w.heal())
	})
}

// The expected results match Kafka's LeaderEpochFileCache.
func TestEpochEnd(t *testing.T) {
	const logEnd = 200
	epochs := []Epoch{{Epoch: 3, Start: 100}, {Epoch: 5, Start: 150}}
	for name, c := range map[string]struct {
		requested, current int32
		epochs             []Epoch
		wantEpoch          int32
		wantOffset         int64
	}{
		"trimmed epoch":           {requested: 1, current: 5, epochs: epochs, wantEpoch: 1, wantOffset: 100},
		"epoch zero":              {requested: 0, current: 9, epochs: epochs, wantEpoch: 0, wantOffset: 100},
		"earlier epoch":           {requested: 3, current: 5, epochs: epochs, wantEpoch: 3, wantOffset: 150},
		"epoch without records":   {requested: 4, current: 5, epochs: epochs, wantEpoch: 3, wantOffset: 150},
		"current epoch":           {requested: 5, current: 5, epochs: epochs, wantEpoch: 5, wantOffset: logEnd},
		"last epoch with records": {requested: 5, current: 9, epochs: epochs, wantEpoch: 5, wantOffset: logEnd},
		"after the last record":   {requested: 7, current: 9, epochs: epochs, wantEpoch: 5, wantOffset: logEnd},
		"empty current epoch":     {requested: 9, current: 9, epochs: epochs, wantEpoch: 9, wantOffset: logEnd},
		"future epoch":            {requested: 10, current: 9, epochs: epochs, wantEpoch: -1, wantOffset: -1},
		"no epoch":                {requested: -1, current: 9, epochs: epochs, wantEpoch: -1, wantOffset: -1},
		"empty log":               {requested: 2, current: 9, wantEpoch: 2, wantOffset: logEnd},
		"empty log, future epoch": {requested: 10, current: 9, wantEpoch: -1, wantOffset: -1},
	} {
		epoch, offset := EpochEnd(c.epochs, c.requested, c.current, logEnd)

		if epoch != c.wantEpoch {
			t.Errorf("%s: epoch = %v, want %v", name, epoch, c.wantEpoch)
		}
		if offset != c.wantOffset {
			t.Errorf("%s: end offset = %v, want %v", name, offset, c.wantOffset)
		}
	}
}
