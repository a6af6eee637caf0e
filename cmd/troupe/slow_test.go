package main

import (
	"strings"
	"testing"
	"time"

	timing "github.com/troupe-mq/troupe/actors/instrument/latency"
)

// The step that takes longest is the cause, and a node that is quick has none.
func TestWhereTheTimeOfWritesGoes(t *testing.T) {
	for name, c := range map[string]struct {
		took map[string]time.Duration
		is   string
		why  string
	}{
		"idle":    {nil, "asked to write nothing", ""},
		"quick":   {map[string]time.Duration{"request": time.Millisecond, "sync": time.Millisecond}, "not slow", ""},
		"disk":    {map[string]time.Duration{"request": time.Second, "sync": time.Second, "replicate": time.Millisecond}, "answered 1 writes", "disk"},
		"network": {map[string]time.Duration{"request": time.Second, "sync": time.Millisecond, "replicate": time.Second}, "answered 1 writes", "other nodes"},
	} {
		r := timing.Snapshot{}
		for stage, d := range c.took {
			r[stage] = timing.Counts{Count: 1, Sum: uint64(d), Buckets: []timing.Bucket{{UpperBound: int64(d), Count: 1}}}
		}
		e := explainLatency("a", r, time.Second)
		if !strings.Contains(e.Is, c.is) || (len(e.Findings) == 1) != (c.why != "") || c.why != "" && !strings.Contains(e.Findings[0].Cause, c.why) {
			t.Errorf("%s: %+v", name, e)
		}
	}
}
