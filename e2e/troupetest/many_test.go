package troupetest_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// meeting is where goroutines wait for each other.
type meeting struct{ missing sync.WaitGroup }

// invite expects one more, who comes by attend, or by excuse does not. Only the first call counts.
func (m *meeting) invite() (attend, excuse func()) {
	m.missing.Add(1)
	excuse = sync.OnceFunc(m.missing.Done)
	return func() { excuse(); m.missing.Wait() }, excuse
}

// seldom has brokers look for what to clean less often than ten times a second: forty that do so
// under the race detector leave a small machine no time for anything else.
var seldom = troupetest.Setting("log.cleaner.backoff.ms", "5000")

// Twenty clusters of one process know nothing of each other, and nothing is left of them. None is
// used before all have started, and none ends before all were used, whatever -parallel says. Task
// test:race runs this with the race detector.
func TestManyAtOnce(t *testing.T) {
	longtest.Require(t)
	running := goleak.IgnoreCurrent()
	var started, used meeting
	var tests []func()
	for i := range 20 {
		allStarted, neverStarts := started.invite()
		allUsed, neverUsed := used.invite()
		tests = append(tests, func() {
			defer neverStarts() // it has failed, or -run has left it out
			defer neverUsed()
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				c := troupetest.Start(t, seldom, troupetest.Nodes(1+2*(i%2)), troupetest.Topic("t", 2))
				allStarted()
				holdsOnly(t, c, 10*(i+1))
				allUsed()
				c.CheckNoLeaks()
			})
		})
	}
	var all sync.WaitGroup
	for _, test := range tests {
		all.Go(test)
	}
	all.Wait()
	err := goleak.Find(running)
	for deadline := time.Now().Add(20 * time.Second); err != nil && time.Now().Before(deadline); {
		err = goleak.Find(running)
	}
	if err != nil {
		t.Error(err)
	}
}

// holdsOnly writes n records to the topic t and reads them in a group, and finds no others there.
func holdsOnly(t *testing.T, c *troupetest.Cluster, n int) {
	t.Helper()
	produce(t, c.Client(), "t", 0, n)
	consume(t, c.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), fromStart), n)
	ctx, admin := within(t), c.Admin()
	ends, err := admin.ListEndOffsets(ctx, "t")
	for (err != nil || ends.Error() != nil) && ctx.Err() == nil { // on a busy machine leaders change
		<-time.After(50 * time.Millisecond)
		ends, err = admin.ListEndOffsets(ctx, "t")
	}
	if held := ends["t"][0].Offset + ends["t"][1].Offset; held != int64(n) {
		t.Errorf("it holds %d records, and %d were written: %v", held, n, errors.Join(err, ends.Error()))
	}
}
