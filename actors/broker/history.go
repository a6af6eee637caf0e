package broker

import (
	"context"
	"log/slog"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/web/console"
	"github.com/troupe-mq/troupe/storage/panics"
)

// captureEvents creates the history store if the console is enabled, and copies the cluster events
// in the node's log to it.
func (b *Broker) captureEvents() {
	if b.config.HTTP == "" || b.config.Console == ConsoleOff {
		return
	}
	c := &b.nodeConfig
	c.History = &history.Store{}
	c.Logger = slog.New(slog.NewMultiHandler(c.Logger.Handler(), c.History.Handler()))
}

// shareHistory publishes the console's address to the other nodes, and starts to copy their samples
// and addresses. It sets b.stopFollowing.
func (b *Broker) shareHistory() {
	b.nodeConfig.History.SetConsoleURL(b.advertisedURL(b.http, b.config.HTTPS) + console.Path)

	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	panics.Go("console", b.fail, func() {
		defer close(stopped)
		b.console.FollowHistories(ctx)
	})
	b.stopFollowing = func() {
		cancel()
		<-stopped
	}
}
