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
				all = append(all, recordEpoch{o, b.LeaderEpoch()})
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
	for epoch := int32(0); epoch < current; epoch++ {
		if got, at := epochEnd(epoch); got > epoch || got < 0 || at > end {
			g.t.Fatalf("epoch %d: invalid result (%d, %d) for current epoch %d and log end %d",
				epoch, got, at, current, end)
		}
	}
	for _, epoch := range []int32{-1, current + 1, current + 100} {
		if got, at := epochEnd(epoch); got != -1 || at != -1 {
			g.t.Fatalf("unknown epoch %d: got (%d, %d), want (-1, -1)", epoch, got, at)
		}
	}
	for _, r := range all {
		if got := EpochOf(h.p.Epochs(), r.offset); r.offset >= h.p.Start() && got != r.epoch {
			g.t.Fatalf("offset %d: want epoch %d, got %d", r.offset, r.epoch, got)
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
	epochs := []Epoch{{3, 100}, {5, 150}}
	for _, c := range []struct {
		requested, current int32
		epochs             []Epoch
		epoch              int32
		offset             int64
	}{
		{requested: 1, current: 5, epochs: epochs, epoch: 1, offset: 100},  // its records were trimmed
		{requested: 3, current: 5, epochs: epochs, epoch: 3, offset: 150},  //
		{requested: 4, current: 5, epochs: epochs, epoch: 3, offset: 150},  // it had no records
		{requested: 5, current: 5, epochs: epochs, epoch: 5, offset: 200},  //
		{requested: 5, current: 9, epochs: epochs, epoch: 5, offset: 200},  // the leader has no records yet
		{requested: 7, current: 9, epochs: epochs, epoch: 5, offset: 200},  //
		{requested: 9, current: 9, epochs: epochs, epoch: 9, offset: 200},  //
		{requested: 10, current: 9, epochs: epochs, epoch: -1, offset: -1}, // newer than the leader
		{requested: -1, current: 9, epochs: epochs, epoch: -1, offset: -1}, // no epoch
		{requested: 2, current: 9, epochs: nil, epoch: 2, offset: 200},     // no records at all
		{requested: 0, current: 9, epochs: epochs, epoch: 0, offset: 100},  //
		{requested: 10, current: 9, epochs: nil, epoch: -1, offset: -1},    //
	} {
		if epoch, offset := EpochEnd(c.epochs, c.requested, c.current, 200); epoch != c.epoch || offset != c.offset {
			t.Errorf("epoch %d at epoch %d of %v: (%d, %d), want (%d, %d)",
				c.requested, c.current, c.epochs, epoch, offset, c.epoch, c.offset)
		}
	}
}
