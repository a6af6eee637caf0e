package main

import (
	"strings"
	"testing"
	"time"

	timing "github.com/troupe-mq/troupe/actors/monitoring/latency"
)

// The slowest stage is reported as the cause, unless overall latency is low.
func TestExplainLatency(t *testing.T) {
	for name, c := range map[string]struct {
		latencies map[string]time.Duration
		summary   string
		cause     string
	}{
		"idle": {nil, "handled no produce requests", ""},
		"quick": {map[string]time.Duration{"request": time.Millisecond, "sync": time.Millisecond},
			"latency is low", ""},
		"disk": {map[string]time.Duration{
			"request": time.Second, "sync": time.Second, "replicate": time.Millisecond,
		}, "handled 1 produce request in", "disk"},
		"CPU limit": {map[string]time.Duration{
			"request": time.Second, "sync": time.Second, "timer_lateness": 300 * time.Millisecond,
		}, "handled 1 produce request in", "CPU"},
		"slow disk on a busy node": {map[string]time.Duration{
			"request": time.Second, "sync": time.Second, "timer_lateness": 30 * time.Millisecond,
		}, "handled 1 produce request in", "disk"},
		"network": {map[string]time.Duration{
			"request": time.Second, "sync": time.Millisecond, "replicate": time.Second,
		}, "handled 1 produce request in", "other nodes"},
	} {
		r := timing.Snapshot{}
		for stage, d := range c.latencies {
			r[stage] = timing.Counts{
				Count: 1, Sum: uint64(d), Buckets: []timing.Bucket{{UpperBound: int64(d), Count: 1}},
			}
		}
		e := explainLatency("a", r, time.Second)
		if !strings.Contains(e.Summary, c.summary) || (len(e.Causes) == 1) != (c.cause != "") ||
			c.cause != "" && !strings.Contains(e.Causes[0].Cause, c.cause) {
			t.Errorf("%s: %+v", name, e)
		}
	}
}
