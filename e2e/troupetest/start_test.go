package troupetest_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// round is a part of a benchmark, at whose end is done what else is at the benchmark's.
type round struct {
	testing.TB
	ends []func()
}

func (r *round) Cleanup(f func()) { r.ends = append(r.ends, f) }

func (r *round) end() {
	for _, f := range slices.Backward(r.ends) {
		f()
	}
}

// How long a test waits for the first record that three brokers have acknowledged, from nothing on,
// and for Close. The goals are 300 ms and 50 ms at the 95th percentile: task bench:troupetest.
func BenchmarkFirstWrite(b *testing.B) {
	var writes, closes []time.Duration
	for b.Loop() {
		r, from := &round{TB: b}, time.Now()
		c := troupetest.Start(r, troupetest.Nodes(3), troupetest.Topic("t", 1))
		if err := c.Client().ProduceSync(b.Context(), &kgo.Record{Topic: "t", Value: []byte("x")}).FirstErr(); err != nil {
			b.Fatal(err)
		}
		writes, from = append(writes, time.Since(from)), time.Now()
		c.Close()
		closes = append(closes, time.Since(from))
		r.end()
	}
	for what, all := range map[string][]time.Duration{"write": writes, "close": closes} {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2].Seconds()*1000, what+"-p50-ms")
		b.ReportMetric(all[len(all)*95/100].Seconds()*1000, what+"-p95-ms")
	}
}

// The clocks of brokers that have started show the time.
func TestClocksAreRight(t *testing.T) {
	c := troupetest.Start(t, troupetest.Nodes(3))
	if before, now, after := time.Now(), c.Now(), time.Now(); now.Before(before) || now.After(after) {
		t.Errorf("it is %s, and the brokers believe %s", before, now)
	}
}
