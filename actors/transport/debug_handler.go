package transport

import (
	"context"
	"log/slog"
)

// debugHandler is a slog.Handler that logs every record at debug level.
type debugHandler struct{ slog.Handler }

// Enabled implements slog.Handler.
func (d debugHandler) Enabled(ctx context.Context, _ slog.Level) bool {
	return d.Handler.Enabled(ctx, slog.LevelDebug)
}

// Handle implements slog.Handler.
func (d debugHandler) Handle(ctx context.Context, r slog.Record) error {
	r.Level = slog.LevelDebug
	return d.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (d debugHandler) WithAttrs(a []slog.Attr) slog.Handler {
	return debugHandler{d.Handler.WithAttrs(a)}
}

// WithGroup implements slog.Handler.
func (d debugHandler) WithGroup(name string) slog.Handler {
	return debugHandler{d.Handler.WithGroup(name)}
}
