package broker

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/logqueue"
	"github.com/troupe-mq/troupe/actors/node"
)

// A fatal error during a shutdown caused by an HTTP failure is reported once and does not replace
// the original cause.
func TestFatalErrorReportedDuringShutdown(t *testing.T) {
	calls, first := 0, errors.New("HTTP server failed")
	b := &Broker{
		config:     Config{OnFatal: func(error) { calls++ }},
		nodeConfig: node.Config{Logger: slog.New(slog.DiscardHandler)},
		logs:       logqueue.New(slog.DiscardHandler, nil),
		started:    make(chan struct{}),
	}
	close(b.started)
	b.stopping.Store(true)
	b.cause.Store(&first)
	for range 2 {
		b.handleFatalError(errors.New("injected disk failure"))
	}
	if calls != 1 || *b.cause.Load() != first {
		t.Errorf("got %d OnFatal calls and cause %v, want 1 call and the HTTP error", calls, *b.cause.Load())
	}
}

// slowLog delays each write.
type slowLog struct{ strings.Builder }

func (l *slowLog) Write(p []byte) (int, error) {
	actors.Goroutines{}.Wait(100 * time.Millisecond)
	return l.Builder.Write(p)
}

func TestFatalErrorLoggedBeforeOnFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		output, logged := &slowLog{}, ""
		b, err := newBroker(Config{
			DataDir: t.TempDir(), Listeners: []Listener{{Name: "PLAINTEXT"}},
			Logger:  slog.New(slog.NewTextHandler(output, nil)),
			OnFatal: func(error) { logged = output.String() },
		})
		if err != nil {
			t.Fatal(err)
		}
		close(b.started)
		b.handleFatalError(errors.New("injected disk failure"))
		if !strings.Contains(logged, "injected disk failure") {
			t.Errorf("the log contained %q when OnFatal was called", logged)
		}
	})
}

func TestStopFlushesLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		output := &slowLog{}
		b, err := newBroker(Config{
			DataDir: t.TempDir(), Listeners: []Listener{{Name: "PLAINTEXT"}},
			Logger: slog.New(slog.NewTextHandler(output, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		b.nodeConfig.Logger.Info("final record")
		if err := b.Kill(t.Context()); err != nil || !strings.Contains(output.String(), "final record") {
			t.Errorf("got error %v and log %q", err, output)
		}
	})
}
