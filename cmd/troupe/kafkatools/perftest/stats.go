package perftest

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// throughputCounter counts records and bytes since start.
type throughputCounter struct {
	start          time.Time
	records, bytes int64
}

func (t *throughputCounter) add(bytes int) {
	t.records++
	t.bytes += int64(bytes)
}

// mb returns the byte count in MiB, which Kafka's scripts label MB.
func (t *throughputCounter) mb() float64 { return float64(t.bytes) / (1 << 20) }

// rates returns MiB and records per second over elapsed.
func (t *throughputCounter) rates(elapsed time.Duration) (mb, records float64) {
	if elapsed <= 0 {
		return 0, 0
	}
	return t.mb() / elapsed.Seconds(), float64(t.records) / elapsed.Seconds()
}

// latencyHistogram counts latencies in 1 ms buckets, the output resolution, so memory does not grow
// with the record count.
type latencyHistogram struct {
	throughputCounter
	ms    map[int64]int64
	sum   float64 // ms
	maxMS int64   // ms
}

func newLatencyHistogram(start time.Time) *latencyHistogram {
	return &latencyHistogram{throughputCounter: throughputCounter{start: start}, ms: map[int64]int64{}}
}

func (l *latencyHistogram) add(bytes int, elapsed time.Duration) {
	l.throughputCounter.add(bytes)
	l.ms[elapsed.Milliseconds()]++
	l.sum += elapsed.Seconds() * 1000
	l.maxMS = max(l.maxMS, elapsed.Milliseconds())
}

func (l *latencyHistogram) mean() float64 { return l.sum / float64(max(l.records, 1)) }

// percentile returns the latency in milliseconds at quantile perMille/1000.
func (l *latencyHistogram) percentile(perMille int64) int64 {
	before := l.records * perMille / 1000
	for _, ms := range slices.Sorted(maps.Keys(l.ms)) {
		before -= l.ms[ms]
		if before < 0 {
			return ms
		}
	}
	return 0
}

// checkFlagRange returns a usage error if n is outside [minValue, maxValue].
func checkFlagRange(flag string, n, minValue, maxValue int64) error {
	if n < minValue || n > maxValue {
		return cli.UsageError(fmt.Errorf("--%s must be between %d and %d, got %d", flag, minValue, maxValue, n))
	}
	return nil
}

const (
	maxRecords = 1 << 50
	maxMillis  = 24 * 60 * 60 * 1000
)

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
