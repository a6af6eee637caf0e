//go:build unix

package localnode

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"
)

var sample = Endpoints{HTTP: "127.0.0.1:3", Kafka: []Listener{{Local: "127.0.0.1:1", Advertised: "a:2", TLS: true}}}

func publishSample(t *testing.T, path string) io.Closer {
	t.Helper()
	file, err := Publish(path, sample)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}

func TestEndpointsAreValidWhileNodeRuns(t *testing.T) {
	const golden = `{"version":1,"http":"127.0.0.1:3",` +
		`"kafka":[{"local":"127.0.0.1:1","advertised":"a:2","tls":true,"sasl":false}]}` + "\n"
	path := filepath.Join(t.TempDir(), "endpoints")
	for range 2 {
		file := publishSample(t, path)
		if _, err := Publish(path, Endpoints{}); !errors.Is(err, ErrInUse) {
			t.Errorf("second node: got %v, want ErrInUse", err)
		}
		if got, err := Read(path); err != nil || !reflect.DeepEqual(got, sample) {
			t.Errorf("got %v (%v), want %v", got, err, sample)
		}
		if got, err := os.ReadFile(path); string(got) != golden {
			t.Errorf("got %s (%v), want %s", got, err, golden)
		}
		file.Close()
		if _, err := Read(path); err == nil || errors.Is(err, os.ErrNotExist) {
			t.Errorf("stopped node: got %v, want a rejection", err)
		}
	}
}

func TestReadRejectsUntrustedFile(t *testing.T) {
	for name, tamper := range map[string]func(path string) error{
		"writable":  func(p string) error { return os.Chmod(p, 0o620) },
		"readable":  func(p string) error { return os.Chmod(p, 0o604) },
		"hard link": func(p string) error { return os.Link(p, p+"2") },
		"symlink":   func(p string) error { return errors.Join(os.Rename(p, p+"2"), os.Symlink(p+"2", p)) },
		"FIFO":      func(p string) error { return errors.Join(os.Remove(p), unix.Mkfifo(p, 0o600)) },
		"version":   func(p string) error { return os.WriteFile(p, []byte(`{"version":2,"kafka":[{}]}`), 0) },
	} {
		path := filepath.Join(t.TempDir(), "endpoints")
		publishSample(t, path)
		if err := tamper(path); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(path); err == nil || errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: got %v, want a rejection", name, err)
		}
	}
}

func TestFileOfAnotherUserIsUntrusted(t *testing.T) {
	path := filepath.Join(t.TempDir(), "endpoints")
	publishSample(t, path)
	f, err := openTrusted(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if checkTrusted(int(f.Fd()), os.Geteuid()+1) == nil {
		t.Error("another user trusts the file")
	}
}
