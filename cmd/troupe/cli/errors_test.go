package cli

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// This simulates `troupe consume t | head -1`. The write error differs between operating systems.
func TestCommandErrorIgnoresBrokenPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := w.WriteString("a line\n"); err == nil || CommandError(err) != nil {
		t.Errorf("got write error %v and command error %v, want only a write error", err, CommandError(err))
	}
	if CommandError(errors.New("another")) == nil {
		t.Error("an unrelated error was dropped")
	}
}

// A broken pipe is ignored but does not hide other errors.
func TestCommandErrorPreservesJoinedFailures(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r.Close()
	_, pipeErr := w.WriteString("a row")
	if err := CommandError(errors.Join(pipeErr, errors.Join(pipeErr))); pipeErr == nil || err != nil {
		t.Errorf("CommandError(%v) = %v, want nil", pipeErr, err)
	}
	for _, failed := range []error{Failf("rejected"), errors.New("rejected")} {
		if err := CommandError(errors.Join(errors.Join(pipeErr, failed), pipeErr)); !errors.As(err, new(Failure)) ||
			err.Error() != "rejected" {
			t.Errorf("%T: got %v, want only the joined failure", failed, err)
		}
	}
}

// This simulates `troupe topic delete missing orders --yes | true`.
func TestPrintResultsToClosedPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r.Close()
	for _, p := range []Printer{{Out: w}, {Out: w, JSON: true}, {Out: w, awk: true}} {
		all := []Result{{Name: "a", Result: "deleted"}, {Name: "b", Result: "failed", Error: "rejected"}}
		if err := CommandError(p.PrintResults(all)); !errors.As(err, new(Failure)) ||
			!strings.HasSuffix(err.Error(), "b: rejected") {
			t.Errorf("%+v: got %v, want the item's failure", p, err)
		}
		if err := CommandError(p.PrintResults(all[:1])); err != nil {
			t.Errorf("%+v: got %v, want nil", p, err)
		}
	}
}

func TestLastBrokerErrorIsAddedOnlyToTimeouts(t *testing.T) {
	for name, tc := range map[string]struct {
		err  error
		want bool
	}{
		"timeout":            {err: context.DeadlineExceeded, want: true},
		"timeout of an item": {err: ItemError("orders", context.DeadlineExceeded), want: true},
		"quoted timeout":     {err: ResponseError(kerr.InvalidConfig.Code, new(timeoutMessage))},
		"success":            {},
	} {
		var s Session
		s.recorder.last.Store(new("NOT_ENOUGH_REPLICAS"))

		err := s.CommandError(tc.err)

		if got := err != nil && strings.Contains(err.Error(), "last broker error"); got != tc.want {
			t.Errorf("%s: got %v, want the last broker error: %t", name, err, tc.want)
		}
	}
}
