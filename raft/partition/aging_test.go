package partition

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The tests in this file check both bounds of each time limit (invariant 22) in virtual time.

const (
	minuteMS = int64(60_000)
	hourMS   = 60 * minuteMS
	dayMS    = 24 * hourMS

	agingStart  = int64(1_700_000_000_000)
	agingStepMS = 10 * minuteMS // interval between maintenance runs

	sampleDays = int64(16) // more than twice the default retention
	fullDays   = int64(180)
)

// withIndexDelay adds the documented delay of the segment index and the pass history to a limit.
func withIndexDelay(limit int64) int64 { return limit + limit/50 }

// workloads return the number of batches to write in a step.
var workloads = map[string]func(elapsed int64) int{
	"daily":  func(elapsed int64) int { return every(elapsed, dayMS) },
	"steady": func(int64) int { return 1 },
	"bursts": func(elapsed int64) int { return every(elapsed, hourMS) + 600*every(elapsed, 29*dayMS) },
}

// every returns 1 at each multiple of period, and otherwise 0.
func every(elapsed, period int64) int {
	if elapsed%period == 0 {
		return 1
	}
	return 0
}

// agingLog is a partition with a virtual clock.
type agingLog struct {
	*singleReplica
	policy    Policy
	now       int64
	written   []int64 // time of the append, by offset
	compacted []int64 // time of the first compaction, by offset
}

// defaultsWith returns the default topic settings with the given overrides.
func defaultsWith(overrides map[string]string) func(string) configdef.Value {
	values := configdef.StoredValues(configdef.Topic, overrides)
	return func(name string) configdef.Value {
		if v, ok := values[name]; ok {
			return v
		}
		return configdef.Topic(name).DefaultValue()
	}
}

func newAgingLog(t *testing.T, overrides map[string]string) *agingLog {
	return &agingLog{singleReplica: newSingleReplica(t, Limits{}), policy: PolicyOf(defaultsWith(overrides))}
}

// run calls write, maintains the log and calls check in every step. It restarts the replica daily.
func (l *agingLog) run(days int64, write func(elapsed int64), check func()) {
	for elapsed := int64(0); elapsed < days*dayMS; elapsed += agingStepMS {
		l.now = agingStart + elapsed
		write(elapsed)
		l.written = l.dateOffsets(l.written, l.p.HighWatermark())
		l.advanceClock(l.now, dayMS)

		if to := l.p.RetentionStartOffset(l.policy, l.now); to > l.p.Start() {
			l.trim(to)
		}
		if plan, due := l.p.PlanCompaction(l.policy, l.now); due {
			l.stageEntries(l.compact(plan, 1<<20))
			l.compacted = l.dateOffsets(l.compacted, plan.Upto)
		}

		check()

		// Restart, and erase the reclaimable entries so that any later read of them fails.
		if elapsed%dayMS == 0 {
			l.restart()
			clear(l.log[:l.p.Reclaimable()])
		}

		if n := len(l.p.segments.closed); n > 2*maxSegments {
			l.t.Fatalf("got %d segments, want at most %d", n, 2*maxSegments)
		}
		if n := len(l.p.compaction.passes); n > maxCompactionPasses {
			l.t.Fatalf("got %d compaction passes, want at most %d", n, maxCompactionPasses)
		}
	}
}

// dateOffsets extends times to the offset upto with the current time.
func (l *agingLog) dateOffsets(times []int64, upto int64) []int64 {
	for int64(len(times)) < upto {
		times = append(times, l.now)
	}
	return times
}

// put writes a number of batches with the same key. A burst fills one segment with each batch.
func (l *agingLog) put(batches int, key, timestamp int64) {
	value := []byte("v")
	if batches > 100 {
		value = make([]byte, minSegmentBytes)
	}
	for range batches {
		l.commitBatch(batch.Build([]batch.Record{{Timestamp: timestamp, Key: fmt.Append(nil, key), Value: value}}))
	}
}

// checkBoundary checks that the offsets below boundary are older than minAge according to times,
// and that the other offsets are not older than maxAge.
func (l *agingLog) checkBoundary(times []int64, boundary, minAge, maxAge int64) {
	day := (l.now - agingStart) / dayMS
	if boundary > 0 && l.now-times[boundary-1] <= minAge {
		l.t.Fatalf("day %d: offset %d expired after %d ms, want more than %d",
			day, boundary-1, l.now-times[boundary-1], minAge)
	}

	if boundary < int64(len(times)) && l.now-times[boundary] > maxAge {
		l.t.Fatalf("day %d: offset %d remains after %d ms, want at most %d",
			day, boundary, l.now-times[boundary], maxAge)
	}
}

func (l *agingLog) checkRetention() {
	l.checkBoundary(l.written, l.p.Start(), l.policy.RetentionMS, withIndexDelay(l.policy.RetentionMS))
}

func TestAgingRetention(t *testing.T) {
	days := longtest.Size(sampleDays, fullDays)
	for name, batches := range workloads {
		for _, cleanup := range []string{"delete", "compact,delete"} {
			t.Run(name+"/"+cleanup, func(t *testing.T) {
				l := newAgingLog(t, map[string]string{"cleanup.policy": cleanup})

				l.run(days, func(elapsed int64) { l.put(batches(elapsed), elapsed, l.now) }, l.checkRetention)
			})
		}
	}
}

func TestAgingRetentionWithoutTimestamps(t *testing.T) {
	days := longtest.Size(sampleDays, fullDays)
	l := newAgingLog(t, nil)

	l.run(days, func(int64) { l.put(1, 0, -1) }, l.checkRetention)
}

// A second producer replays records with arbitrary past timestamps.
func TestAgingRetentionWithUnorderedTimestamps(t *testing.T) {
	days := longtest.Size(sampleDays, fullDays)
	l := newAgingLog(t, nil)
	random := rand.New(rand.NewPCG(1, 2))

	l.run(days, func(int64) {
		l.put(1, 0, l.now)
		l.put(1, 0, random.Int64N(l.now))
	}, l.checkRetention)
}

// The changelog of a windowed store is compacted many times within its retention period.
func TestAgingRetentionWithFrequentCompaction(t *testing.T) {
	days := longtest.Size(sampleDays, fullDays)
	l := newAgingLog(t, map[string]string{"cleanup.policy": "compact,delete"})
	l.policy.SegmentBytes = 1 << 10 // scaled down with the records

	l.run(days, func(elapsed int64) { l.put(1, elapsed/(12*hourMS), l.now) }, l.checkRetention)

	l.checkBoundary(l.written, l.p.CompactedRange().Upto, -1, dayMS)
}

func TestAgingCompactionLag(t *testing.T) {
	days := longtest.Size(sampleDays, fullDays)
	for name, batches := range workloads {
		t.Run(name, func(t *testing.T) {
			l := newAgingLog(t, map[string]string{"cleanup.policy": "compact"})
			l.policy.MinLagMS, l.policy.MaxLagMS = 2*dayMS, 3*dayMS

			l.run(days, func(elapsed int64) { l.put(batches(elapsed), 0, l.now) }, func() {
				l.checkBoundary(l.written, l.p.CompactedRange().Upto, l.policy.MinLagMS, l.policy.MaxLagMS)
			})
		})
	}
}

func TestAgingProducerState(t *testing.T) {
	for _, period := range []int64{agingStepMS, 5 * dayMS} {
		l := newAgingLog(t, nil)

		l.run(90, func(elapsed int64) {
			if elapsed%period == 0 { // The producer ID equals the offset.
				l.commit(batchSpec{producer: l.p.HighWatermark(), time: l.now})
			}
		}, func() {
			l.checkBoundary(l.written, l.p.HighWatermark()-int64(len(l.p.producers)), dayMS, dayMS+dayMS/8)
		})
	}
}

// archive uploads the segments that plans require and applies local and remote retention.
func (l *agingLog) archive(tier TierPolicy) {
	plan := l.p.PlanTiering(tier, l.now)
	for ; plan.Overdue || plan.SegmentEnd < plan.UploadTo; plan = l.p.PlanTiering(tier, l.now) {
		l.commitRemote(RemoteAdd, 0, remotelog.Ref{
			Key: "k", Start: plan.UploadFrom, End: plan.SegmentEnd, Bytes: 100, IndexBytes: 20,
			MaxTimestamp: l.written[plan.SegmentEnd-1], Created: l.now,
		})
	}

	if plan.TrimLocalTo > plan.LocalStart {
		l.p.trimLocal(plan.TrimLocalTo)
	}

	start, err := plan.RetentionStartOffset(l.policy, l.now, nil)
	if err != nil {
		l.t.Fatal(err)
	}
	l.trim(start)
}

// Tiering starts with a backlog of 25 days, which must not become one remote segment.
func TestAgingTieredRetention(t *testing.T) {
	settings := map[string]string{
		"remote.storage.enable": "true",
		"retention.ms":          fmt.Sprint(30 * dayMS),
		"local.retention.ms":    fmt.Sprint(10 * dayMS),
	}
	for name, batches := range workloads {
		t.Run(name, func(t *testing.T) {
			l := newAgingLog(t, settings)
			tier := TierPolicyOf(defaultsWith(settings))

			l.run(longtest.Size[int64](45, 90), func(elapsed int64) { l.put(batches(elapsed), 0, l.now) }, func() {
				if l.now < agingStart+25*dayMS {
					return
				}

				l.archive(tier)
				l.checkBoundary(l.written, l.p.LocalStart(), tier.LocalMS, withIndexDelay(tier.LocalMS))
				l.checkBoundary(l.written, l.p.Start(), 30*dayMS, withIndexDelay(30*dayMS)+tier.SegmentMS)
			})
		})
	}
}
