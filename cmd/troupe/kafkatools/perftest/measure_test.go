package perftest

import (
	"strings"
	"testing"
	"time"
)

// Percentiles must match the Java tool's sorted-array method.
func TestPercentiles(t *testing.T) {
	l := newLatencyHistogram(time.Time{})
	for ms := range int64(1000) {
		l.add(1<<20, millis(999-ms))
	}
	mb, records := l.rates(2 * time.Second)
	if l.percentile(500) != 500 || l.percentile(999) != 999 || l.maxMS != 999 || int(l.mean()) != 499 || mb != 500 ||
		records != 500 {
		t.Error(l.percentile(500), l.percentile(999), l.maxMS, l.mean(), mb, records)
	}
}

// Each progress line covers only its interval, and the final line excludes the warm-up.
func TestProducerProgressOutput(t *testing.T) {
	var out strings.Builder
	p := newProgress(&out, time.Second, 2, nil)
	at := func(ms int64) time.Time { return p.start.Add(millis(ms)) }
	p.recordAck(1<<20, at(0), at(800), false)
	p.recordAck(1<<20, at(600), at(1000), false)
	p.recordAck(1<<20, at(2990), at(3000), true)
	p.printSummary()
	for _, want := range []string{
		"\n2 records sent, 2.0 records/sec (2.00 MB/sec), 600.0 ms avg latency, 800.0 ms max latency.\nIn steady state.\n",
		"\n1 records sent, 0.5 records/sec (0.50 MB/sec), 10.0 ms avg latency, 10.0 ms max latency.\n3 records sent, ",
		"403.33 ms avg latency, 800.00 ms max latency, 400 ms 50th, 800 ms 95th, 800 ms 99th, 800 ms 99.9th.\n1 steady state records sent, ",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("got output:\n%s\nwant it to contain:\n%s", &out, want)
		}
	}
}
