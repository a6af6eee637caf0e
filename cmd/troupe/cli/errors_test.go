package cli

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// As with `troupe consume t | head -1`; each operating system has errors of its own for it.
func TestAReaderThatHasGoneIsNoFailure(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := w.WriteString("a line\n"); err == nil || CommandError(err) != nil {
		t.Errorf("the write: %v; the command ends with %v", err, CommandError(err))
	}
	if CommandError(errors.New("another")) == nil {
		t.Error("another error is no failure either")
	}
}

// That nobody reads the output is no failure, and hides none.
func TestAReaderThatHasGoneHidesNoFailure(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r.Close()
	_, gone := w.WriteString("a row")
	if err := CommandError(errors.Join(gone, errors.Join(gone))); gone == nil || err != nil {
		t.Errorf("%v ends with %v", gone, err)
	}
	for _, failed := range []error{Failf("refused"), errors.New("refused")} {
		if err := CommandError(errors.Join(errors.Join(gone, failed), gone)); !errors.As(err, new(Failure)) || err.Error() != "refused" {
			t.Errorf("a %T ends with %v", failed, err)
		}
	}
}

// As with `troupe topic delete nothing orders --yes | true`.
func TestResultsThatNobodyReads(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r.Close()
	for _, p := range []Printer{{Out: w}, {Out: w, JSON: true}, {Out: w, awk: true}} {
		all := []Result{{Name: "a", Result: "deleted"}, {"b", "failed", "refused"}}
		if err := CommandError(p.PrintResults(all)); !errors.As(err, new(Failure)) || !strings.HasSuffix(err.Error(), "b: refused") {
			t.Errorf("%+v ends with %v", p, err)
		}
		if err := CommandError(p.PrintResults(all[:1])); err != nil {
			t.Errorf("%+v ends with %v, though nothing has failed", p, err)
		}
	}
}
