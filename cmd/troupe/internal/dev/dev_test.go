package dev

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// What cannot be run is told before anything is started, with what to do.
func TestPortsBeyondTheLastAreRefused(t *testing.T) {
	for base, want := range map[int]string{0: "node 1 would need the ports 0 to 5", 65523: "node 2 would need the ports 65533 to 65538", 70000: "70000"} {
		err := Run(t.Context(), Options{Nodes: 3, BasePort: base}, nil)
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "--base-port") || strings.Contains(err.Error(), "taken") {
			t.Errorf("--base-port %d: %v", base, err)
		}
	}
}

// A node that dies again soon after it was started waits longer each time, up to a bound; one that
// has run for a while begins with the shortest pause.
func TestPausesGrowWhileANodeKeepsDying(t *testing.T) {
	var r revival
	now := time.Unix(0, 0)
	var pauses []time.Duration
	for range 7 {
		pause := r.next(now)
		pauses = append(pauses, pause)
		r = revival{at: now.Add(pause), pause: pause}
		now = r.at.Add(time.Second)
	}
	want := []time.Duration{2, 4, 8, 16, 30, 30, 30}
	for i := range want {
		if pauses[i] != want[i]*time.Second {
			t.Fatalf("the pauses are %v", pauses)
		}
	}
	if pause := r.next(r.at.Add(settled)); pause != startAgain {
		t.Errorf("after it was well for a while: %v", pause)
	}
}

// Nodes on one machine share its memory.
func TestMemoryIsHandedToTheNodes(t *testing.T) {
	o := Options{Nodes: 3, BasePort: 9092, Memory: 1 << 30}
	for _, n := range o.nodes() {
		if !slices.Contains(n.ServerArgs(), "--memory=1073741824") {
			t.Errorf("node %d is started with %q", n.ID, n.ServerArgs())
		}
	}
}

func TestTopicsAreRead(t *testing.T) {
	got, err := ParseTopics([]string{"a:6", "b"})
	if want := []Topic{{"a", 6}, {"b", -1}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	for _, wrong := range []string{"a:", "a:0", "a:many"} {
		if _, err := ParseTopics([]string{wrong}); err == nil {
			t.Errorf("%q is taken", wrong)
		}
	}
}

// What an operator sets wins over what development wants.
func TestSettingsOfDevelopment(t *testing.T) {
	args := Node{Set: []string{"group.initial.rebalance.delay.ms=7"}}.ServerArgs()
	ours, theirs := slices.Index(args, "--set=group.initial.rebalance.delay.ms=0"), slices.Index(args, "--set=group.initial.rebalance.delay.ms=7")
	if ours < 0 || theirs < ours {
		t.Errorf("%q", args)
	}
	t.Setenv("TROUPE_DISK_FREE_MIN_PERCENT", "10")
	if args := (Node{}).ServerArgs(); strings.Contains(strings.Join(args, " "), "disk.free.min.percent") {
		t.Errorf("a flag wins over the variable: %q", args)
	}
}
