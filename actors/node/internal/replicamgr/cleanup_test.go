package replicamgr

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// noWaitRuntime is a runtime whose waits time out immediately.
type noWaitRuntime struct{ actors.Goroutines }

func (noWaitRuntime) Wait(_ time.Duration, channels ...<-chan struct{}) int {
	return actors.Goroutines{}.Wait(0, channels...)
}

// Orphan cleanup is scheduled once the registration commits, after any number of retries. A
// rejection fails the node.
func TestOrphanCleanupWaitsForRegistration(t *testing.T) {
	rejection := protocol.Errorf(kerr.DuplicateBrokerRegistration, "gone")
	for _, c := range []struct {
		name   string
		last   metadata.Result
		at     uint64
		failed error
	}{
		{"accepted", metadata.Result{Index: 70}, 70, nil},
		{"rejected", metadata.Result{Index: 70, Err: rejection}, 0, rejection},
	} {
		var failed error
		mgr := &Manager{
			nodeCtx: nodectx.New(nodectx.Options{Runtime: noWaitRuntime{}, Fatal: func(err error) { failed = err }}),
		}
		tries := 0
		mgr.scheduleOrphanCleanup(func(context.Context) (metadata.Result, error) {
			if tries++; tries < 5 {
				return metadata.Result{}, errors.New("no leader")
			}
			return c.last, nil
		})
		if mgr.cleanupIndex.Load() != c.at || !errors.Is(failed, c.failed) || tries != 5 {
			t.Errorf("%s: unexpected result after %d attempts: cleanup index %d, fatal error %v",
				c.name, tries, mgr.cleanupIndex.Load(), failed)
		}
	}
}
