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
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
)

// stopped is a clock that stands still until it is moved on.
type stopped struct {
	actors.Goroutines
	mu   sync.Mutex
	is   time.Time
	bell []bell
}

// bell is a timer, and for how long it was set.
type bell struct {
	after time.Duration
	ring  func()
}

func (s *stopped) Now() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.is
}

func (s *stopped) After(d time.Duration, f func()) actors.Timer {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bell = append(s.bell, bell{d, f})
	return time.NewTimer(0)
}

func (s *stopped) move(d time.Duration) { s.ring(d, math.MaxInt64) }

// ring moves the clock, and rings the timers that were set for no longer than most.
func (s *stopped) ring(d, most time.Duration) {
	s.mu.Lock()
	s.is = s.is.Add(d)
	all := s.bell
	s.bell = slices.DeleteFunc(slices.Clone(all), func(b bell) bool { return b.after <= most })
	s.mu.Unlock()
	for _, b := range all {
		if b.after <= most {
			b.ring()
		}
	}
}

// pass moves the clock, and until the test ends rings the timers that are set for no longer than
// that: one may be set just after the move, by a turn that began before.
func (s *stopped) pass(t testing.TB, d time.Duration) {
	s.ring(d, d)
	go func() {
		for tick := time.Tick(time.Millisecond); t.Context().Err() == nil; <-tick {
			s.ring(0, d)
		}
	}()
}

// A state that is large is not written whole for every record that a member is done with.
func TestALargeStateIsWrittenSeldom(t *testing.T) {
	d := open(t)
	clock := &stopped{is: d.startTime}
	d.options.Runtime = clock
	const records = 10 * stateBatchesPerMS
	d.produce(records)
	do := func(c sharestate.Command) (is sharestate.State) {
		done := make(chan struct{})
		c.Key = d.at.Key
		d.state(c, func(s sharestate.State, err *kerr.Error) {
			if is = s; err != nil {
				t.Error(err)
			}
			close(done)
		})
		<-done
		return is
	}
	is := do(sharestate.Command{Op: sharestate.Read})
	is.Start = 0
	for i := range int64(records) {
		is.Batches = append(is.Batches, sharedelivery.Batch{First: i, Last: i, State: []sharedelivery.State{sharedelivery.Available, sharedelivery.Archived}[i%2]})
	}
	do(sharestate.Command{Op: sharestate.Write, State: is})

	d.admit("a")
	d.is("a takes", d.take("a", 2), acquired(0, 0, 1), acquired(2, 2, 1))
	if err := d.accept("a", 0, 0); err != nil {
		t.Fatal(err)
	}
	told := make(chan error, 1)
	go func() { told <- d.accept("a", 2, 2) }()
	for range 100 {
		d.take("a", 0)
	}
	if len(told) > 0 {
		t.Error("the state was written twice in no time")
	}
	for {
		clock.move(10 * time.Millisecond)
		select {
		case err := <-told:
			if err != nil {
				t.Error(err)
			}
			return
		case <-time.After(time.Millisecond):
		}
	}
}

// A batch may be a thousand times as large when it is decompressed, and be looked at for many
// groups at once.
func TestTimesAreFoundInLittleMemory(t *testing.T) {
	const large = 16 << 20
	late := batch.Header{Key: TimeHeader, Value: strconv.AppendInt(nil, 1000, 10)}
	b, err := batch.Build([]batch.Record{{Value: make([]byte, large)}, {Headers: []batch.Header{{Key: "other"}, late}}}).Recompress(4)
	if err != nil {
		t.Fatal(err)
	}
	delivery := sharedelivery.New(sharedelivery.Config{LockMS: 1, MaxRecords: 100, MaxDeliveries: 5, DelayedDelivery: true}, sharedelivery.Saved{})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	scanDeliveryTimes(1, delivery, b, 0)
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > large/2 {
		t.Errorf("it took %d bytes", took)
	}
	got := delivery.Acquire(1, &sharedelivery.Fetch{Member: "a"}, 0, 1, 10)
	if len(got) != 1 || got[0] != acquired(0, 0, 1) {
		t.Errorf("handed out %+v", got)
	}
}
