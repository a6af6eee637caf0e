package logmgr

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/nodehealth"
)

func TestOverloadSlowsBackgroundWork(t *testing.T) {
	for overloaded, want := range map[bool]time.Duration{false: time.Second, true: 4 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			node, view := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}}), nodehealth.HealthyView(1)
			view.Nodes[1] = nodehealth.Status{State: nodehealth.Healthy, Overloaded: overloaded}
			node.SetHealth(view)
			pacer := newOverloadPacer(node)
			for range 1000 {
				node.Sleep(time.Millisecond)
				pacer.yield()
			}
			if got := time.Since(node.StartTime); got != want {
				t.Errorf("overloaded = %t: one second of work took %v, want %v", overloaded, got, want)
			}
		})
	}
}
