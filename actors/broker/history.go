package broker

import (
	"context"
	"log/slog"
	"time"

	"github.com/troupe-mq/troupe/actors/node/history"
)

// captureEvents creates the history store if the console is enabled, and copies the cluster events
// in the node's log to it.
func (b *Broker) captureEvents() {
	if b.config.HTTP == "" || b.config.Console == ConsoleOff {
		return
	}
	c := &b.config.Node
	c.History = &history.Store{}
	c.Logger = slog.New(slog.NewMultiHandler(c.Logger.Handler(), c.History.Handler()))
}

// startSampler records a history sample at every multiple of history.Interval while the node is
// running. The returned function stops the sampler and waits for it to exit.
func (b *Broker) startSampler() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-b.node.Ready():
		case <-ctx.Done():
		}
		for ctx.Err() == nil {
			b.config.Node.History.Record(b.node.HistoryReading(ctx))
			select {
			case <-time.After(time.Until(time.Now().Round(history.Interval).Add(history.Interval))):
			case <-ctx.Done():
			}
		}
	}()
	return func() { cancel(); <-done }
}
