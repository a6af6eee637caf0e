package leadership

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// pingTransport ends every RPC after a round trip, with err.
type pingTransport struct {
	transport.Transport
	roundTrip time.Duration
	err       error
	calls     atomic.Int32
}

func (p *pingTransport) Call(ctx context.Context, _ metadata.NodeID, _ string, _ []byte) ([]byte, error) {
	p.calls.Add(1)
	select {
	case <-time.After(p.roundTrip):
		return []byte("{}"), p.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// newPingingManager returns the Manager of node 1, which considers node 2 healthy.
func newPingingManager(t *testing.T, link *pingTransport) *Manager {
	node := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Transport: link})
	node.SetHealth(nodehealth.HealthyView(1, 2))
	t.Cleanup(node.Stop)
	return New(node, nil, nil)
}

func TestConfirmAliveWaitsForResponseOrFailure(t *testing.T) {
	tests := []struct {
		name       string
		roundTrip  time.Duration
		err        error
		detectedAt time.Duration // when node 2 is marked as down; 0 for never
		want       time.Duration
	}{
		{name: "running node", roundTrip: 2 * time.Millisecond, want: 2 * time.Millisecond},
		{name: "silent node", roundTrip: time.Hour, want: maxConfirmationWait},
		{
			name:       "crashed node",
			roundTrip:  time.Millisecond,
			err:        errors.New("connection lost"),
			detectedAt: 10 * time.Millisecond,
			want:       10 * time.Millisecond,
		},
		{
			name:       "crash that a busy node detects late",
			roundTrip:  time.Millisecond,
			err:        errors.New("connection lost"),
			detectedAt: 60 * time.Millisecond,
			want:       60 * time.Millisecond,
		},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mgr := newPingingManager(t, &pingTransport{roundTrip: test.roundTrip, err: test.err})
				if test.detectedAt > 0 {
					time.AfterFunc(test.detectedAt, func() {
						mgr.nodeCtx.SetHealth(nodehealth.HealthyView(1))
						mgr.Updates().Fire()
					})
				}

				start := time.Now()
				mgr.ConfirmAlive([]metadata.NodeID{2})

				if got := time.Since(start); got != test.want {
					t.Errorf("waited for %v, want %v", got, test.want)
				}
			})
		})
	}
}

func TestConfirmAliveDoesNotAwaitDistantNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr := newPingingManager(t, &pingTransport{roundTrip: 70 * time.Millisecond})
		mgr.ConfirmAlive([]metadata.NodeID{2}) // measures the distance

		for range 5 {
			start := time.Now()
			mgr.ConfirmAlive([]metadata.NodeID{2})

			if got, want := time.Since(start), 20*time.Millisecond; got != want {
				t.Errorf("waited for %v, want %v", got, want)
			}
		}
	})
}

// The ping in flight proves nothing to a later caller, because its node may have crashed since.
func TestConfirmAliveSharesNextPing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 5 * time.Millisecond
		link := &pingTransport{roundTrip: roundTrip}
		mgr := newPingingManager(t, link)
		confirm := func() { mgr.ConfirmAlive([]metadata.NodeID{2}) }
		go confirm()
		synctest.Wait()

		start := time.Now()
		for range 100 {
			go confirm()
		}
		confirm()

		if got, want := time.Since(start), 2*roundTrip; got != want {
			t.Errorf("waited for %v, want %v", got, want)
		}
		if got := link.calls.Load(); got != 2 {
			t.Errorf("got %d pings, want 2", got)
		}
	})
}

// A partition that stays leaderless must not delay Metadata responses.
func TestRemoteLeadersOmitsFailedNodes(t *testing.T) {
	f := newElectionFixture(t)
	f.announce(2, f.epoch)
	raftGroups := slices.Values([]storage.RaftGroupID{f.group, f.group})

	if got := f.RemoteLeaders(raftGroups); !slices.Equal(got, []metadata.NodeID{2}) {
		t.Errorf("got nodes %v while node 2 runs, want [2]", got)
	}

	f.setHealth(nodeStatuses{2: {State: nodehealth.Down}})
	if got := f.RemoteLeaders(raftGroups); len(got) != 0 {
		t.Errorf("got nodes %v after node 2 failed, want none", got)
	}
}
