package faultinject

import "testing"

func TestDrops(t *testing.T) {
	var d Drops
	d.Answers(1, 1)
	d.Requests(1, 2)
	if n := d.Left(1); n != 3 {
		t.Errorf("%d are left", n)
	}
	for i, want := range []lost{request, request, answer, nothing} {
		if got := d.take(1); got != want {
			t.Errorf("number %d: %v, want %v", i, got, want)
		}
	}
	if (*Drops)(nil).take(1) != nothing || d.take(2) != nothing {
		t.Error("something is dropped that nobody wanted to be")
	}
}
