package broker

import (
	"cmp"
	"log/slog"

	"github.com/troupe-mq/troupe/actors/monitoring/logqueue"
	"github.com/troupe-mq/troupe/storage/panics"
)

// newLogger sets b.logs and returns a logger that passes records to l without blocking. l may be nil.
func (b *Broker) newLogger(l *slog.Logger) *slog.Logger {
	b.logs = b.hooks.LogQueue
	if b.logs != nil {
		return l
	}

	b.logs = logqueue.New(cmp.Or(l, slog.New(slog.DiscardHandler)).Handler(), b.onLogHandlerPanic)
	return slog.New(b.logs.Handler())
}

// onLogHandlerPanic stops the broker after the first panic in the application's log handler.
func (b *Broker) onLogHandlerPanic(err error) {
	if b.cause.CompareAndSwap(nil, &err) {
		panics.Go("shutdown", b.fail, func() { b.fail(err) })
	}
}
