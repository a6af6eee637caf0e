package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/storage"
)

func TestBootstrapListensOnlyBeforeNewCluster(t *testing.T) {
	self := storage.Node{NodeID: 1, Incarnation: 7}
	initialMember := handshake{Node: 2, BootstrapMembers: map[storage.NodeID]uint64{1: 7, 2: 8}}
	for name, c := range map[string]struct {
		watch    bool
		seed     handshake
		wantWait bool
	}{
		"new cluster":      {watch: true, seed: handshake{Node: 2}, wantWait: true},
		"wait is skipped":  {seed: handshake{Node: 2}},
		"existing cluster": {watch: true, seed: initialMember},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newManagerWithPeer(self, c.seed, Options{WatchCallers: c.watch, HasFixedPort: true})
				defer m.nodeCtx.Stop()
				m.initCallerWatch()
				m.Join = []string{"a"}

				start := time.Now()
				if _, err := m.agreeOnInitialMembers(); err != nil {
					t.Fatal(err)
				}

				if waited := time.Since(start); (waited >= transport.RedialWindow) != c.wantWait {
					t.Errorf("waited for %v, want a wait = %t", waited, c.wantWait)
				}
			})
		})
	}
}
