package filewatch

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// What may not take the place of what counts is told once, and takes it as soon as it may, though
// the file has not changed since.
func TestAValueWaitsUntilItIsAccepted(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("first")
	v, err := New("test", []string{file}, func(c [][]byte) (*string, error) { s := string(c[0]); return &s, nil })
	if err != nil {
		t.Fatal(err)
	}
	early := errors.New("too early")
	because := early
	v.Accept(func(now, next *string) error {
		if *now != "first" || *next != "second" {
			t.Errorf("%s is to take the place of %s", *next, *now)
		}
		return because
	})
	write("second")
	for _, want := range []error{early, nil} {
		if changed, err := v.Look(); changed || !errors.Is(err, want) || *v.Get() != "first" {
			t.Errorf("%t, %v, %s; want %v", changed, err, *v.Get(), want)
		}
	}
	because = nil
	if changed, err := v.Look(); !changed || err != nil || *v.Get() != "second" {
		t.Errorf("it does not count: %t, %v", changed, err)
	}
	if changed, err := v.Look(); changed || err != nil {
		t.Errorf("it has changed again: %t, %v", changed, err)
	}
}
