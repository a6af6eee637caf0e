package perftest

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// tally is what was written or read since some time.
type tally struct {
	start          time.Time
	records, bytes int64
}

func (t *tally) add(bytes int) { t.records, t.bytes = t.records+1, t.bytes+int64(bytes) }

// mb are what Kafka's scripts call so: MiB.
func (t *tally) mb() float64 { return float64(t.bytes) / (1 << 20) }

// rates are MB and records a second, if all took so long.
func (t *tally) rates(took time.Duration) (mb, records float64) {
	if took <= 0 {
		return 0, 0
	}
	return t.mb() / took.Seconds(), float64(t.records) / took.Seconds()
}

// latencies are how long records took. They are counted by the millisecond, as they are printed, so
// that any number of them fits.
type latencies struct {
	tally
	ms      map[int64]int64
	sum     float64 // ms
	longest int64   // ms
}

func newLatencies(start time.Time) *latencies {
	return &latencies{tally: tally{start: start}, ms: map[int64]int64{}}
}

func (l *latencies) add(bytes int, took time.Duration) {
	l.tally.add(bytes)
	l.ms[took.Milliseconds()]++
	l.sum, l.longest = l.sum+took.Seconds()*1000, max(l.longest, took.Milliseconds())
}

func (l *latencies) mean() float64 { return l.sum / float64(max(l.records, 1)) }

// percentile is the latency that so many of a thousand records come before.
func (l *latencies) percentile(perMille int64) int64 {
	before := l.records * perMille / 1000
	for _, ms := range slices.Sorted(maps.Keys(l.ms)) {
		if before -= l.ms[ms]; before < 0 {
			return ms
		}
	}
	return 0
}

// bounded tells why the number of a flag is not taken.
func bounded(flag string, n, least, most int64) error {
	if n < least || n > most {
		return cli.UsageError(fmt.Errorf("--%s is %d to %d, not %d", flag, least, most, n))
	}
	return nil
}

const (
	mostRecords = 1 << 50
	mostMillis  = 24 * 60 * 60 * 1000
)

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
