package node

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/storage"
)

// A fatal transport error must reach Config.Fatal.
func TestTransportFatalErrorFailsNode(t *testing.T) {
	var opts transport.Options
	fatal := make(chan error, 1)
	errAbort := errors.New("aborted by test")
	w := memoryEnv()
	w.Transport = func(o transport.Options) (transport.Transport, error) { opts = o; return nil, errAbort }
	_, err := newNode(w, testConfig(t, fatal))
	if !errors.Is(err, errAbort) || opts.Fatal == nil {
		t.Fatalf("got error %v, transport Fatal is nil: %v; want errAbort and a Fatal callback", err, opts.Fatal == nil)
	}
	cause := errors.New("broken")
	opts.Fatal(cause)
	if fatalErr := <-fatal; fatalErr != cause {
		t.Errorf("Fatal received %v, want the transport error", fatalErr)
	}
}

// A write failure while opening the store can look like corruption, but must not cause quarantine.
func TestStoreNotQuarantinedAfterFatalError(t *testing.T) {
	w := DefaultEnv()
	w.Store = func(c Config) (storage.Store, error) {
		c.Fatal(errors.New("input/output error"))
		return nil, &storage.UnreadableError{
			Dir: c.Dir, HasNode: true, Node: storage.Node{NodeID: 1}, Cause: storage.ErrCorrupt,
		}
	}
	w.QuarantineStore = func(Config, error, storage.Node) (string, error) {
		t.Error("healthy store was quarantined")
		return "", errors.New("aborted by test")
	}
	_, err := newNode(w, Config{
		ID:        1,
		Dir:       t.TempDir(),
		Join:      []string{"127.0.0.1:1"},
		Listeners: []Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}},
		Logger:    slog.New(slog.DiscardHandler),
		Fatal:     func(error) {},
	})
	if err == nil {
		t.Error("newNode succeeded, want an error")
	}
}
