package transport

import (
	"fmt"
	"log/slog"
	"testing"
	"time"
)

func (n *node) routines() (count int) {
	n.t.Helper()
	fmt.Sscan(n.do("routines"), &count)
	return count
}

// A question that came late would be acted on by a node that cannot know that its asker has long
// been answered by another one.
func TestAQuestionThatWasGivenUpIsNeverPut(t *testing.T) {
	a := start(t, 1, 0)
	b := &node{t: t, id: 2, address: Address{freePort(t), freePort(t)}}
	for range 5 {
		if got := a.do("askat %s echo 10 50", b.address.Control); got != "timeout" {
			t.Fatal(got)
		}
	}
	b.run()
	t.Cleanup(b.kill)
	// What is sent to one address arrives in order: this one would come after them.
	if got := a.do("askat %s echo 10 5000", b.address.Control); got != "ok" {
		t.Fatal(got)
	}
	if got := b.do("asked"); got != "1" {
		t.Errorf("it was asked %s questions, want the one whose asker waits", got)
	}
}

func TestWhoNeverAnsweredIsNotDialledAfterTheQuestion(t *testing.T) {
	a := start(t, 1, 0)
	before := a.routines()
	for range 5 {
		if got := a.do("askat %s echo 10 50", freePort(t)); got != "timeout" {
			t.Fatal(got)
		}
	}
	within(t, 5*time.Second, "a stops dialling", func() bool { return a.routines() <= before })
}

// A peer that reaches this node and cannot be reached itself asks for signs of life for ever.
func TestOnePongWaitsForAConnection(t *testing.T) {
	a, b := start(t, 1, 0), start(t, 2, 0)
	again := &node{t: t, id: 2, address: Address{freePort(t), freePort(t)}, knows: []*node{a}}
	b.do("pings %s 100 %s", a.address.Control, again.address.Control)
	if got := b.do("askat %s echo 10 5000", a.address.Control); got != "ok" { // a took the pings
		t.Fatal(got)
	}
	b.kill()
	again.run()
	t.Cleanup(again.kill)
	within(t, 5*time.Second, "a answers", func() bool { return again.do("ask 1 echo 10 1000") == "ok" })
	var received, sent, bytes int
	fmt.Sscan(again.do("exchanged 1 control"), &sent, &bytes, &received)
	if received > sent+1 {
		t.Errorf("%d frames came for the %d that it sent: want one more at most", received, sent)
	}
}

// A node that is started again can get answers to what it asked before.
func TestAnAnswerIsToOneLifeOfANode(t *testing.T) {
	var questions [2]uint64
	for i := range questions {
		at := Address{"127.0.0.1:0", "127.0.0.1:0"}
		r, err := New(Options{Self: 1, Listen: at, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		questions[i], _, _ = r.calls.registerCall(2)
		r.Stop()
	}
	if questions[0] == questions[1] {
		t.Errorf("two lives of a node begin with question %d", questions[0])
	}
}
