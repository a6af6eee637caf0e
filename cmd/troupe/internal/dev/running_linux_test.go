package dev

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"testing"
)

// Signal delivery is asynchronous, but a node must not respond after setPaused returns.
func TestPauseWaitsForProcessToStop(t *testing.T) {
	busy := Options{Binary: "sh", Args: func(Node) []string { return []string{"-c", "while :; do :; done"} }}
	c, err := startProcess(busy, Node{ID: 1}, &logMux{w: io.Discard}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.kill()
	for round := range 50 {
		if err := c.setPaused(true); err != nil {
			t.Fatal(err)
		}
		if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", c.cmd.Process.Pid)); !bytes.Contains(stat,
			[]byte(") T ")) {
			t.Fatalf("round %d: process is still running: %.20s, %v", round, stat, err)
		}
		if err := c.setPaused(false); err != nil {
			t.Fatal(err)
		}
	}
}
