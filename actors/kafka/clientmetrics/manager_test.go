package clientmetrics

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// slowReceiver yields repeatedly and records whether concurrent calls exceed limit.
type slowReceiver struct {
	limit    int32
	active   atomic.Int32
	exceeded atomic.Bool
}

func (r *slowReceiver) Receive(*Client, []byte) error {
	if r.active.Add(1) > r.limit {
		r.exceeded.Store(true)
	}
	for range 1000 {
		runtime.Gosched()
	}
	r.active.Add(-1)
	return nil
}

// Any client can send a small push that expands to megabytes.
func TestPushDecodingConcurrencyLimited(t *testing.T) {
	to := &slowReceiver{limit: int32(max(2, runtime.GOMAXPROCS(0)))}
	k := NewManager(to, nil)
	var all sync.WaitGroup
	for n := range 20 * to.limit {
		c := &Client{Instance: InstanceID{byte(n), byte(n >> 8)}}
		p := Push{SubscriptionID: NewSubscriptions(nil, 1).Select(c).subscriptionID, Metrics: []byte("good")}
		all.Go(func() {
			if err := k.Push(time.Unix(1e9, 0), &metadata.Image{}, c, p, 1000, nil); err != nil {
				t.Error(err)
			}
		})
	}
	if all.Wait(); to.exceeded.Load() {
		t.Errorf("more than %d pushes decoded concurrently", to.limit)
	}
}
