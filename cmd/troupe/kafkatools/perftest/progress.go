package perftest

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// progress prints what was acknowledged: now and then, and at the end. Safe for any goroutine.
type progress struct {
	out    io.Writer
	began  time.Time
	every  time.Duration
	warmup int64
	fail   func(error)

	mu          sync.Mutex
	all, window *latencies
	steady      *latencies // of records behind the warm-up; nil until the first of them is there
	said, ended bool       // that it is steady; all
}

func newProgress(out io.Writer, every time.Duration, warmup int64, fail func(error)) *progress {
	if warmup > 0 {
		fmt.Fprintf(out, "Warmup first %d records. Steady state results will print after the complete test summary.\n", warmup)
	}
	now := time.Now()
	return &progress{out: out, began: now, every: every, warmup: warmup, fail: fail, all: newLatencies(now), window: newLatencies(now)}
}

// sent returns what is told the outcome of a record that is sent now, behind so many others.
func (p *progress) sent(before int64) func(*kgo.Record, error) {
	at := time.Now()
	return func(r *kgo.Record, err error) {
		if err != nil {
			p.fail(err)
			return
		}
		p.acknowledged(len(r.Value), at, time.Now(), p.warmup > 0 && before >= p.warmup)
	}
}

func (p *progress) acknowledged(bytes int, sent, now time.Time, steady bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return
	}
	p.all.add(bytes, now.Sub(sent))
	p.window.add(bytes, now.Sub(sent))
	if steady {
		if p.steady == nil {
			p.steady = newLatencies(sent)
		}
		p.steady.add(bytes, now.Sub(sent))
	}
	if w := p.window; now.Sub(w.start) >= p.every {
		if steady && !p.said {
			fmt.Fprintln(p.out, "In steady state.")
			p.said = true
		}
		mb, records := w.rates(now.Sub(w.start))
		fmt.Fprintf(p.out, "%d records sent, %.1f records/sec (%.2f MB/sec), %.1f ms avg latency, %.1f ms max latency.\n", w.records, records, mb, w.mean(), float64(w.longest))
		p.window = newLatencies(now)
	}
}

// end prints the totals, and tells how many records were acknowledged.
func (p *progress) end() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	p.total(p.all, "")
	if p.steady != nil {
		p.total(p.steady, " steady state")
	}
	return p.all.records
}

func (p *progress) total(l *latencies, which string) {
	mb, records := l.rates(time.Since(l.start))
	fmt.Fprintf(p.out, "%d%s records sent, %f records/sec (%.2f MB/sec), %.2f ms avg latency, %.2f ms max latency, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.\n",
		l.records, which, records, mb, l.mean(), float64(l.longest), l.percentile(500), l.percentile(950), l.percentile(990), l.percentile(999))
}
