package partition

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// putTombstoneInTxn writes a transaction that deletes a key.
func (l *agingLog) putTombstoneInTxn(commit bool) {
	b := batch.Build([]batch.Record{{Timestamp: l.now, Key: []byte("deleted")}})
	b.SetProducer(7, 0, batch.NoSequence)
	b.SetTransaction(true, false)
	l.commitBatch(b)
	l.endTxn(7, 0, commit)
}

// visibleOffsets returns the base offsets of the batches that contain a record or a marker.
func (l *agingLog) visibleOffsets() map[int64]bool {
	offsets := make(map[int64]bool)
	for _, b := range l.visibleBatches() {
		offsets[b.BaseOffset()] = b.Count() > 0
	}
	return offsets
}

func TestAgingTombstonesAndAbortMarkers(t *testing.T) {
	for name, c := range map[string]struct{ segmentBytes, writePeriod, maxAge int64 }{
		"default segments": {segmentBytes: 1 << 30, writePeriod: dayMS, maxAge: dayMS},
		"compaction in every step": {
			segmentBytes: 1,
			writePeriod:  agingStepMS,
			maxAge:       withIndexDelay(dayMS),
		},
		"compaction every 23 h": {segmentBytes: 1, writePeriod: 23 * hourMS, maxAge: 2 * dayMS},
	} {
		t.Run(name, func(t *testing.T) {
			l := newAgingLog(t, map[string]string{"cleanup.policy": "compact"})
			l.policy.SegmentBytes = c.segmentBytes
			var pending []int64 // offsets of the tombstones and markers that have not been removed

			l.run(longtest.Size(sampleDays, 90), func(elapsed int64) {
				if elapsed%c.writePeriod != 0 {
					return
				}

				if elapsed%(6*hourMS) == 0 {
					pending = append(pending, l.p.HighWatermark(), l.p.HighWatermark()+2)
					l.commitBatch(batch.Build([]batch.Record{{Timestamp: l.now, Key: fmt.Append(nil, "k", elapsed)}}))
					l.putTombstoneInTxn(false)
				}

				// The superseded value exceeds the dirty ratio.
				large := batch.Record{Timestamp: l.now, Key: []byte("0"), Value: make([]byte, 4096)}
				l.commitBatch(batch.Build([]batch.Record{large}))
				l.put(1, 0, l.now)
			}, func() {
				visible := l.visibleOffsets()
				for ; len(pending) > 0 && !visible[pending[0]]; pending = pending[1:] {
					if age := l.now - l.compacted[pending[0]]; age <= dayMS {
						t.Fatalf("offset %d was removed %d ms after its first compaction, want more than %d",
							pending[0], age, dayMS)
					}
				}

				if len(pending) > 0 && pending[0] < int64(len(l.compacted)) {
					l.checkBoundary(l.compacted, pending[0], -1, c.maxAge)
				}
			})

			l.checkBoundary(l.written, l.p.CompactedRange().Upto, -1, l.policy.SegmentMS+dayMS)
		})
	}
}

// In an idle log, the compaction that removes a tombstone starts the retention of its commit
// marker.
func TestAgingCommitMarkerInIdleLog(t *testing.T) {
	l := newAgingLog(t, map[string]string{"cleanup.policy": "compact"})
	l.policy.SegmentBytes = 0 // The replica rolls an idle log.
	l.putTombstoneInTxn(true)

	l.run(60, func(int64) {}, func() {
		const tombstone, marker = 0, 1 // offsets
		visible := l.visibleOffsets()
		age := l.now - agingStart

		if want := age <= dayMS; visible[tombstone] != want {
			t.Fatalf("after %d ms: tombstone present = %t, want %t", age, visible[tombstone], want)
		}
		if want := age <= 2*dayMS+agingStepMS; visible[marker] != want {
			t.Fatalf("after %d ms: marker present = %t, want %t", age, visible[marker], want)
		}
	})

	if _, due := l.p.PlanCompaction(l.policy, l.now+2*dayMS); due {
		t.Error("compaction is due in an empty log")
	}
}
