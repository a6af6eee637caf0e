package troupetest_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// barrier blocks goroutines until all participants have arrived or withdrawn.
type barrier struct{ pending sync.WaitGroup }

// addParticipant registers a participant, which must call wait or withdraw. Only the first call
// counts.
func (b *barrier) addParticipant() (wait, withdraw func()) {
	b.pending.Add(1)
	withdraw = sync.OnceFunc(b.pending.Done)
	return func() { withdraw(); b.pending.Wait() }, withdraw
}

// slowCompaction reduces the frequency of log compaction checks. Under the race detector, 40
// brokers checking every 100 ms saturate a small machine.
var slowCompaction = troupetest.Setting("log.cleaner.backoff.ms", "5000")

// Twenty clusters in one process are isolated and leak no resources. Barriers ensure that they
// overlap regardless of -parallel. Task test:race runs this with the race detector.
func TestConcurrentClusters(t *testing.T) {
	longtest.Require(t)
	running := goleak.IgnoreCurrent()
	var started, used barrier
	var tests []func()
	for i := range 20 {
		allStarted, neverStarts := started.addParticipant()
		allUsed, neverUsed := used.addParticipant()
		tests = append(tests, func() {
			defer neverStarts() // in case the subtest fails or -run excludes it
			defer neverUsed()
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				c := troupetest.Start(t, slowCompaction, troupetest.Nodes(1+2*(i%2)), troupetest.Topic("t", 2))
				allStarted()
				checkTopicIsolated(t, c, 10*(i+1))
				allUsed()
				c.CheckNoLeaks()
			})
		})
	}
	var wg sync.WaitGroup
	for _, test := range tests {
		wg.Go(test)
	}
	wg.Wait()
	err := goleak.Find(running)
	for deadline := polltest.Deadline(); err != nil && time.Now().Before(deadline); {
		err = goleak.Find(running)
	}
	if err != nil {
		t.Error(err)
	}
}

// checkTopicIsolated produces and consumes n records, then checks that topic t has no other
// records.
func checkTopicIsolated(t *testing.T, c *troupetest.Cluster, n int) {
	t.Helper()
	produce(t, c.Client(), "t", 0, n)
	consume(t, c.Client(kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), fromStart), n)
	ctx, admin := polltest.Context(t), c.Admin()
	ends, err := admin.ListEndOffsets(ctx, "t")
	for (err != nil || ends.Error() != nil) && ctx.Err() == nil { // on a busy machine leaders change
		time.Sleep(50 * time.Millisecond) //nolint:forbidigo // retry backoff
		ends, err = admin.ListEndOffsets(ctx, "t")
	}
	if total := ends["t"][0].Offset + ends["t"][1].Offset; total != int64(n) {
		t.Errorf("got %d records, want %d: %v", total, n, errors.Join(err, ends.Error()))
	}
}
