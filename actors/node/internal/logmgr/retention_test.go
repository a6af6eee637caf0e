package logmgr

import (
	"math"
	"strconv"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// fakeClockRuntime advances a virtual clock on each Wait and then calls a hook.
type fakeClockRuntime struct {
	actors.Goroutines
	now   time.Time
	after func()
}

func (r *fakeClockRuntime) Now() time.Time { return r.now }

func (r *fakeClockRuntime) Wait(d time.Duration, _ ...<-chan struct{}) int {
	r.now = r.now.Add(d)
	r.after()
	return -1
}

// The backoff has a lower bound, and a changed setting takes effect during a long wait.
func TestCompactionBackoff(t *testing.T) {
	for _, c := range []struct {
		name            string
		backoff, change int64 // initial and updated setting, in milliseconds
		want            time.Duration
	}{
		{"none", 0, 0, minCompactionBackoff},
		{"below the minimum", 1, 1, minCompactionBackoff},
		{"the default", 15_000, 15_000, 15 * time.Second},
		{"infinite, then reduced", math.MaxInt64, 12_000, 12 * time.Second},
		{"overflows Duration, then reduced", math.MaxInt64 / 1000, 12_000, 12 * time.Second},
	} {
		p := &fakeClockRuntime{now: time.Unix(1_700_000_000, 0)}
		u := New(nodectx.New(nodectx.Options{Runtime: p}), Options{})
		set := func(ms int64) {
			i := metadata.NewMachine().Image()
			i.NodeConfigs = map[metadata.NodeID]map[string]string{
				metadata.DefaultNode: {"log.cleaner.backoff.ms": strconv.FormatInt(ms, 10)},
			}
			u.nodeCtx.SetImage(i)
		}
		set(c.backoff)
		p.after = func() { set(c.change) }
		if due := u.waitForNextPass(); !due || p.now.Sub(u.nodeCtx.StartTime) != c.want {
			t.Errorf("%s: pass started after %v, want %v", c.name, p.now.Sub(u.nodeCtx.StartTime), c.want)
		}
	}
}
