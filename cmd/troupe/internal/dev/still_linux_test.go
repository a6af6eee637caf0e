package dev

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"testing"
)

// A signal is only on its way when it has been sent: who is told that a node hangs must not get
// another answer from it.
func TestAHeldNodeStandsStill(t *testing.T) {
	busy := Options{Binary: "sh", Args: func(Node) []string { return []string{"-c", "while :; do :; done"} }}
	c, err := start(busy, Node{ID: 1}, &lines{w: io.Discard}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.kill()
	for round := range 50 {
		if err := c.hold(true); err != nil {
			t.Fatal(err)
		}
		if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", c.cmd.Process.Pid)); !bytes.Contains(stat, []byte(") T ")) {
			t.Fatalf("in round %d it runs on: %.20s, %v", round, stat, err)
		}
		if err := c.hold(false); err != nil {
			t.Fatal(err)
		}
	}
}
