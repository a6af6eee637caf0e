package logmgr

import (
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
)

// On an overloaded node, background work pauses for overloadPause after each overloadRunTime. It never
// stops, because the disk would eventually fill.
const (
	overloadRunTime = 25 * time.Millisecond
	overloadPause   = 75 * time.Millisecond
)

// overloadPacer slows one background task while the node is overloaded.
type overloadPacer struct {
	node    *nodectx.Node
	resumed time.Time
}

func newOverloadPacer(node *nodectx.Node) *overloadPacer {
	return &overloadPacer{node: node, resumed: node.Now()}
}

// yield pauses the task if that is due. Call it between small units of work.
func (p *overloadPacer) yield() {
	if p.node.Health().Local().Overloaded && p.node.Now().Sub(p.resumed) >= overloadRunTime {
		p.node.Sleep(overloadPause)
		p.resumed = p.node.Now()
	}
}
