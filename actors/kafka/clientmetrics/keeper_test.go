package clientmetrics

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// yielding is a receiver that lets others run, as long work does, and notes if it is too many.
type yielding struct {
	most    int32
	now     atomic.Int32
	crowded atomic.Bool
}

func (y *yielding) Take(*Client, []byte) error {
	if y.now.Add(1) > y.most {
		y.crowded.Store(true)
	}
	for range 1000 {
		runtime.Gosched()
	}
	y.now.Add(-1)
	return nil
}

// A few bytes of a push can take megabytes while it is opened, and any client may push.
func TestFewPushesAreOpenedAtATime(t *testing.T) {
	to := &yielding{most: int32(max(2, runtime.GOMAXPROCS(0)))}
	k := NewKeeper(to, nil)
	var all sync.WaitGroup
	for n := range 20 * to.most {
		c := &Client{Instance: InstanceID{byte(n), byte(n >> 8)}}
		p := Push{Wanted: Subscribe(nil, 1).Choose(c).wanted, Metrics: []byte("good")}
		all.Go(func() {
			if err := k.Push(time.Unix(1e9, 0), &metadata.Image{}, c, p, 1000, nil); err != nil {
				t.Error(err)
			}
		})
	}
	if all.Wait(); to.crowded.Load() {
		t.Errorf("more than %d are opened at a time", to.most)
	}
}
