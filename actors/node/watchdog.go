package node

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
)

// watchCoordinators drives the coordinator watchdog until the node stops. When a coordinator becomes
// stuck, it disconnects the clients. Their pending requests would otherwise block their connections
// until they time out, which takes five minutes for JoinGroup.
func (b *builder) watchCoordinators() {
	previouslyStuck := 0
	b.nodeCtx.Every(coordinator.WatchdogInterval, func(time.Time) {
		b.watchdog.Check(b.nodeCtx.Health().Local().Overloaded)

		stuck := b.watchdog.Stuck()
		if len(stuck) > previouslyStuck {
			b.server.CloseConnections()
			b.nodeCtx.Log.Error("coordinator is stuck: closed all client connections", "partitions", stuck)
		}
		previouslyStuck = len(stuck)
	})
}

// describeStuckCoordinators returns the fault for the node health model, or "" if no coordinator is stuck.
func (b *builder) describeStuckCoordinators() string {
	stuck := b.watchdog.Stuck()
	if len(stuck) == 0 {
		return ""
	}
	return fmt.Sprintf("the coordinator of %s is stuck; save /debug/pprof/goroutine and restart the node",
		diagnosis.List(stuck))
}
