package filewatch

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A rejected value is reported once and installed as soon as it is valid, without another file
// change.
func TestReloadRetriesRejectedValue(t *testing.T) {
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
	validationErr := early
	v.SetValidator(func(now, next *string) error {
		if *now != "first" || *next != "second" {
			t.Errorf("got next %s and current %s, want second and first", *next, *now)
		}
		return validationErr
	})
	write("second")
	for _, want := range []error{early, nil} {
		if changed, err := v.Reload(); changed || !errors.Is(err, want) || *v.Get() != "first" {
			t.Errorf("got %t, %v, %s; want no change and error %v", changed, err, *v.Get(), want)
		}
	}
	validationErr = nil
	if changed, err := v.Reload(); !changed || err != nil || *v.Get() != "second" {
		t.Errorf("Reload = %t, %v; want the new value installed", changed, err)
	}
	if changed, err := v.Reload(); changed || err != nil {
		t.Errorf("Reload = %t, %v; want false, nil", changed, err)
	}
}
