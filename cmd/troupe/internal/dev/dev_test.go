package dev

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// Invalid ports are reported with a remedy before any node starts.
func TestRunRejectsOutOfRangePorts(t *testing.T) {
	for base, want := range map[int]string{
		0:     "node 1 requires ports 0 to 5",
		65523: "node 2 requires ports 65533 to 65538",
		70000: "70000",
	} {
		err := Run(t.Context(), Options{Nodes: 3, BasePort: base}, nil)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "--base-port") ||
			strings.Contains(err.Error(), "unavailable") {
			t.Errorf("--base-port %d: %v", base, err)
		}
	}
}

// The restart delay grows to a maximum during a crash loop and resets after sufficient uptime.
func TestRestartBackoff(t *testing.T) {
	var r restartBackoff
	now := time.Unix(0, 0)
	var pauses []time.Duration
	for range 7 {
		pause := r.nextDelay(now)
		pauses = append(pauses, pause)
		r = restartBackoff{startedAt: now.Add(pause), delay: pause}
		now = r.startedAt.Add(time.Second)
	}
	want := []time.Duration{2, 4, 8, 16, 30, 30, 30}
	for i := range want {
		if pauses[i] != want[i]*time.Second {
			t.Fatalf("got delays %v, want doubling from 2s to 30s", pauses)
		}
	}
	if pause := r.nextDelay(r.startedAt.Add(backoffResetUptime)); pause != minRestartDelay {
		t.Errorf("got delay %v after stable uptime, want the minimum", pause)
	}
}

// Nodes on one machine share its memory.
func TestServerArgsIncludeMemory(t *testing.T) {
	o := Options{Nodes: 3, BasePort: 9092, Memory: 1 << 30}
	for _, n := range o.nodeConfigs() {
		if !slices.Contains(n.ServerArgs(), "--memory=1073741824") {
			t.Errorf("node %d: --memory missing from %q", n.ID, n.ServerArgs())
		}
	}
}

func TestParseTopics(t *testing.T) {
	got, err := ParseTopics([]string{"a:6", "b"})
	if want := []Topic{{"a", 6}, {"b", -1}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	for _, wrong := range []string{"a:", "a:0", "a:many"} {
		if _, err := ParseTopics([]string{wrong}); err == nil {
			t.Errorf("invalid topic %q was accepted", wrong)
		}
	}
}

// User settings override the development defaults.
func TestDevDefaultsCanBeOverridden(t *testing.T) {
	args := Node{Set: []string{"group.initial.rebalance.delay.ms=7"}}.ServerArgs()
	defaultIndex, overrideIndex := slices.Index(args, "--set=group.initial.rebalance.delay.ms=0"),
		slices.Index(args, "--set=group.initial.rebalance.delay.ms=7")
	if defaultIndex < 0 || overrideIndex < defaultIndex {
		t.Errorf("%q", args)
	}
	t.Setenv("TROUPE_DISK_FREE_MIN_PERCENT", "10")
	if args := (Node{}).ServerArgs(); strings.Contains(strings.Join(args, " "), "disk.free.min.percent") {
		t.Errorf("development default overrides the environment variable: %q", args)
	}
}

func TestRegistryPortSelection(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Nodes: 2, BasePort: 9092, Registry: true, RegistryPort: l.Addr().(*net.TCPAddr).Port}
	check := func(first, second string) {
		t.Helper()
		if all := o.nodeConfigs(); all[0].RegistryURL != first || all[1].RegistryURL != second {
			t.Errorf("got %q and %q, want %q and %q", all[0].RegistryURL, all[1].RegistryURL, first, second)
		}
	}
	check("http://127.0.0.1:9096", "http://127.0.0.1:9106")
	l.Close()
	check("http://"+l.Addr().String(), "http://127.0.0.1:9106")
	o.Set = []string{registrySetting + "="}
	check("", "")
	o.Set, o.Registry = nil, false
	check("", "")
}
