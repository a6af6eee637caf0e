package broker

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/actors/node"
)

// A fatal error during a shutdown caused by an HTTP failure is reported once and does not replace
// the original cause.
func TestFatalErrorReportedDuringShutdown(t *testing.T) {
	calls, first := 0, errors.New("HTTP server failed")
	b := &Broker{
		config:     Config{OnFatal: func(error) { calls++ }},
		nodeConfig: node.Config{Logger: slog.New(slog.DiscardHandler)},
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
