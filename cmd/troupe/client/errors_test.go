package client

import (
	"errors"
	"os"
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
	if _, err := w.WriteString("a line\n"); err == nil || End(err) != nil {
		t.Errorf("the write: %v; the command ends with %v", err, End(err))
	}
	if End(errors.New("another")) == nil {
		t.Error("another error is no failure either")
	}
}
