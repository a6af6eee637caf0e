package sharepartition

import (
	"math"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// fakeClock is a manually advanced clock.
type fakeClock struct {
	actors.Goroutines
	mu     sync.Mutex
	now    time.Time
	timers []fakeTimer
}

// fakeTimer is a callback and its requested delay.
type fakeTimer struct {
	after time.Duration
	fire  func()
}

func (c *fakeClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *fakeClock) After(d time.Duration, f func()) actors.Timer {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timers = append(c.timers, fakeTimer{d, f})
	return time.NewTimer(0)
}

func (c *fakeClock) advance(d time.Duration) { c.advanceAndFire(d, math.MaxInt64) }

// advanceAndFire advances the clock by d and fires the timers with a delay of at most maxValue.
func (c *fakeClock) advanceAndFire(d, maxValue time.Duration) {
	c.mu.Lock()
	c.now = c.now.Add(d)
	all := c.timers
	c.timers = slices.DeleteFunc(slices.Clone(all), func(b fakeTimer) bool { return b.after <= maxValue })
	c.mu.Unlock()
	for _, b := range all {
		if b.after <= maxValue {
			b.fire()
		}
	}
}

// advanceAndKeepFiring advances the clock by d and fires timers with a delay of at most d until the
// test ends. A mailbox batch that began earlier can set a timer just after the advance.
func (c *fakeClock) advanceAndKeepFiring(t testing.TB, d time.Duration) {
	c.advanceAndFire(d, d)
	go func() {
		for tick := time.Tick(time.Millisecond); t.Context().Err() == nil; <-tick {
			c.advanceAndFire(0, d)
		}
	}()
}

// A large state is not rewritten immediately for each acknowledgement.
func TestLargeStateWritesRateLimited(t *testing.T) {
	d := newTestHost(t)
	clock := &fakeClock{now: d.startTime}
	d.options.Runtime = clock
	const records = 10 * stateBatchesPerMS
	d.produce(records)
	do := func(c sharestate.Command) (state sharestate.State) {
		done := make(chan struct{})
		c.Key = d.target.Key
		d.executeStateCommand(c, func(s sharestate.State, err *kerr.Error) {
			if state = s; err != nil {
				t.Error(err)
			}
			close(done)
		})
		<-done
		return state
	}
	state := do(sharestate.Command{Op: sharestate.Read})
	state.Start = 0
	for i := range int64(records) {
		state.Batches = append(state.Batches, sharedelivery.Batch{
			First: i,
			Last:  i,
			State: []sharedelivery.State{sharedelivery.Available, sharedelivery.Archived}[i%2],
		})
	}
	do(sharestate.Command{Op: sharestate.Write, State: state})

	d.join("a")
	d.checkBatches("a fetches", d.fetch("a", 2), acquired(0, 0, 1), acquired(2, 2, 1))
	if err := d.accept("a", 0, 0); err != nil {
		t.Fatal(err)
	}
	result := make(chan error, 1)
	go func() { result <- d.accept("a", 2, 2) }()
	for range 100 {
		d.fetch("a", 0)
	}
	if len(result) > 0 {
		t.Error("state written twice without the clock advancing")
	}
	for {
		clock.advance(10 * time.Millisecond)
		select {
		case err := <-result:
			if err != nil {
				t.Error(err)
			}
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// A batch can expand a thousandfold when decompressed, and many groups can scan it concurrently.
func TestScanDeliveryTimesBoundsMemory(t *testing.T) {
	const large = 16 << 20
	late := batch.Header{Key: batch.DeliveryTimeHeader, Value: strconv.AppendInt(nil, 1000, 10)}
	b, err := batch.Build([]batch.Record{
		{Value: make([]byte, large)}, {Headers: []batch.Header{{Key: "other"}, late}},
	}).Recompress(4)
	if err != nil {
		t.Fatal(err)
	}
	delivery := sharedelivery.New(sharedelivery.Config{
		LockMS: 1, MaxRecords: 100, MaxDeliveries: 5, DelayedDelivery: true,
	}, sharedelivery.Snapshot{})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	scanDeliveryTimes(1, delivery, b, 0)
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > large/2 {
		t.Errorf("allocated %d bytes, want at most 8 MiB", took)
	}
	got := delivery.Acquire(1, &sharedelivery.Fetch{Member: "a"}, 0, 1, 10)
	if len(got) != 1 || got[0] != acquired(0, 0, 1) {
		t.Errorf("acquired %+v, want only offset 0", got)
	}
}
