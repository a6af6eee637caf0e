package server

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startLimited returns the addresses of a listener with the given limits and of an unlimited
// listener.
func startLimited(t *testing.T, limits ListenerLimits, minIdleTime time.Duration) (limited, other string) {
	s, limited, _ := startServer(t, Options{
		Listeners: []Listener{{"OTHER", "127.0.0.1:0"}}, MinIdleTime: minIdleTime,
		ListenerLimits: func(name string) ListenerLimits {
			if name == "OTHER" {
				return ListenerLimits{unlimited, unlimited, limits.NodeRate}
			}
			return limits
		},
	}, echo)
	return limited, s.Addresses()[1].String()
}

func TestListenerConnectionLimit(t *testing.T) {
	limited, other := startLimited(t, ListenerLimits{1, unlimited, unlimited}, time.Hour)
	first := dial(t, limited)
	if !isServed(first) || isServed(dial(t, limited)) || !isServed(dial(t, other)) {
		t.Fatal("want only the limited listener's second connection rejected")
	}
	first.Close()
	polltest.Until(t, "replacement served", func() bool { return isServed(dial(t, limited)) })
}

func TestFullListenerEvictsOwnIdleConnection(t *testing.T) {
	limited, other := startLimited(t, ListenerLimits{1, unlimited, unlimited}, time.Millisecond)
	older, silent := dial(t, other), dial(t, limited)
	polltest.Until(t, "new client served", func() bool { return isServed(dial(t, limited)) })
	if isServed(silent) || !isServed(older) {
		t.Error("want only the limited listener's connection evicted")
	}
}

func TestConnectionRateDelaysWithoutRejecting(t *testing.T) {
	for _, limits := range []ListenerLimits{{unlimited, 20, unlimited}, {unlimited, unlimited, 20}} {
		limited, _ := startLimited(t, limits, time.Hour)
		start := time.Now()
		for range 27 {
			if !isServed(dial(t, limited)) {
				t.Fatalf("%+v: connection rejected", limits)
			}
		}
		if took := time.Since(start); took < 250*time.Millisecond {
			t.Errorf("%+v: accepted 27 connections in %v", limits, took)
		}
	}
}
