package broker

import (
	"log/slog"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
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
