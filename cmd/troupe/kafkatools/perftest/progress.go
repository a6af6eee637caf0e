package perftest

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// progressReporter prints periodic and final statistics for acknowledged records. It is safe for
// concurrent use.
type progressReporter struct {
	out      io.Writer
	start    time.Time
	interval time.Duration
	warmup   int64
	fail     func(error)

	mu                     sync.Mutex
	all, window            *latencyHistogram
	steady                 *latencyHistogram // records after warm-up; nil until the first is acknowledged
	steadyAnnounced, ended bool              // whether the steady-state notice and the summary were printed
}

func newProgress(out io.Writer, interval time.Duration, warmup int64, fail func(error)) *progressReporter {
	if warmup > 0 {
		fmt.Fprintf(out, "Warmup first %d records. Steady state results will print after the complete test summary.\n",
			warmup)
	}

	now := time.Now()
	return &progressReporter{
		out:      out,
		start:    now,
		interval: interval,
		warmup:   warmup,
		fail:     fail,
		all:      newLatencyHistogram(now),
		window:   newLatencyHistogram(now),
	}
}

// newAckCallback starts timing the record with the given index and returns its produce callback.
func (p *progressReporter) newAckCallback(index int64) func(*kgo.Record, error) {
	at := time.Now()
	return func(r *kgo.Record, err error) {
		if err != nil {
			p.fail(err)
			return
		}
		steady := p.warmup > 0 && index >= p.warmup
		p.recordAck(len(r.Value), at, time.Now(), steady)
	}
}

func (p *progressReporter) recordAck(bytes int, sent, now time.Time, steady bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return
	}

	p.all.add(bytes, now.Sub(sent))
	p.window.add(bytes, now.Sub(sent))
	if steady {
		if p.steady == nil {
			p.steady = newLatencyHistogram(sent)
		}
		p.steady.add(bytes, now.Sub(sent))
	}

	if w := p.window; now.Sub(w.start) >= p.interval {
		if steady && !p.steadyAnnounced {
			fmt.Fprintln(p.out, "In steady state.")
			p.steadyAnnounced = true
		}

		mb, records := w.rates(now.Sub(w.start))
		fmt.Fprintf(p.out,
			"%d records sent, %.1f records/sec (%.2f MB/sec), %.1f ms avg latency, %.1f ms max latency.\n",
			w.records, records, mb, w.mean(), float64(w.maxMS))
		p.window = newLatencyHistogram(now)
	}
}

// printSummary prints the totals and returns the number of acknowledged records.
func (p *progressReporter) printSummary() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.ended = true
	p.printTotals(p.all, "")
	if p.steady != nil {
		p.printTotals(p.steady, " steady state")
	}
	return p.all.records
}

func (p *progressReporter) printTotals(l *latencyHistogram, which string) {
	mb, records := l.rates(time.Since(l.start))
	fmt.Fprintf(p.out,
		"%d%s records sent, %f records/sec (%.2f MB/sec), %.2f ms avg latency, %.2f ms max latency, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.\n",
		l.records, which, records, mb, l.mean(), float64(l.maxMS), l.percentile(500), l.percentile(950),
		l.percentile(990), l.percentile(999))
}
