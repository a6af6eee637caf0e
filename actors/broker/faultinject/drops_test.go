package faultinject

import "testing"

func TestDrops(t *testing.T) {
	var d Drops
	d.DropResponses(1, 1)
	d.DropRequests(1, 2)
	if n := d.Remaining(1); n != 3 {
		t.Errorf("Remaining() = %d, want 3", n)
	}
	for i, want := range []dropAction{dropRequest, dropRequest, dropResponse, dropNone} {
		if got := d.nextAction(1); got != want {
			t.Errorf("action %d: got %v, want %v", i, got, want)
		}
	}
	if (*Drops)(nil).nextAction(1) != dropNone || d.nextAction(2) != dropNone {
		t.Error("got an unscheduled drop")
	}
}
