package troupetest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// iterationTB collects cleanups so that they can run after each benchmark iteration.
type iterationTB struct {
	testing.TB
	cleanups []func()
}

func (t *iterationTB) Cleanup(f func()) { t.cleanups = append(t.cleanups, f) }

func (t *iterationTB) runCleanups() {
	for _, f := range slices.Backward(t.cleanups) {
		f()
	}
}

// BenchmarkFirstWrite measures the time from starting three brokers to the first acknowledged
// record, and the duration of Close. The p95 targets are 300 ms and 50 ms. Run it with
// -benchtime 50x.
func BenchmarkFirstWrite(b *testing.B) {
	var writes, closes []time.Duration
	for b.Loop() {
		r, start := &iterationTB{TB: b}, time.Now()
		c := troupetest.Start(r, troupetest.Nodes(3), troupetest.Topic("t", 1))
		if err := c.Client().ProduceSync(b.Context(),
			&kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
			b.Fatal(err)
		}
		writes, start = append(writes, time.Since(start)), time.Now()
		c.Close()
		closes = append(closes, time.Since(start))
		r.runCleanups()
	}
	for phase, samples := range map[string][]time.Duration{"write": writes, "close": closes} {
		slices.Sort(samples)
		b.ReportMetric(samples[len(samples)/2].Seconds()*1000, phase+"-p50-ms")
		b.ReportMetric(samples[len(samples)*95/100].Seconds()*1000, phase+"-p95-ms")
	}
}

// No startup clock lag remains when Start returns.
func TestClocksMatchRealTimeAfterStart(t *testing.T) {
	c := troupetest.Start(t, troupetest.Nodes(3))
	if before, now, after := time.Now(), c.Now(), time.Now(); now.Before(before) || now.After(after) {
		t.Errorf("real time is %s, but broker time is %s", before, now)
	}
}
