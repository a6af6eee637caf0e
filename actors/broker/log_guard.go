package broker

import (
	"context"
	"log/slog"

	"github.com/troupe-mq/troupe/storage/panics"
)

// guardedHandler passes a panic in the application's log handler to onPanic. The broker also logs
// while it handles a failure and on Badger's goroutines, where no caller can recover.
type guardedHandler struct {
	slog.Handler
	onPanic func(error) // must not block
}

// Handle implements slog.Handler.
func (h guardedHandler) Handle(ctx context.Context, r slog.Record) error {
	defer panics.Recover("log handler", h.onPanic)
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h guardedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return guardedHandler{h.Handler.WithAttrs(attrs), h.onPanic}
}

// WithGroup implements slog.Handler.
func (h guardedHandler) WithGroup(name string) slog.Handler {
	return guardedHandler{h.Handler.WithGroup(name), h.onPanic}
}

// guardLogger returns a logger that stops the broker after the first panic in l's handler.
func (b *Broker) guardLogger(l *slog.Logger) *slog.Logger {
	return slog.New(guardedHandler{l.Handler(), func(err error) {
		if b.cause.CompareAndSwap(nil, &err) {
			panics.Go("shutdown", b.fail, func() { b.fail(err) })
		}
	}})
}
