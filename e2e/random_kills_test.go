package e2e

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Interval between kills, and the test duration with and without E2E_LONG.
const (
	killInterval          = 5 * time.Second
	killTestDuration      = 3 * time.Minute
	killTestShortDuration = 30 * time.Second
)

// A random node is killed and restarted every five seconds under producer and consumer load. No
// acknowledged record may be lost or reordered, and no idempotent record duplicated. E2E_LONG=1
// runs for three minutes; E2E_SEED repeats a schedule.
func TestKillsUnderLoad(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	c := startCluster(t, 3)
	rec := history.NewRecorder()
	for _, topic := range []string{"idempotent", "plain"} {
		c.CreateTopic(topic, 3, 3)
	}

	producers := load.Start(t, c, rec, load.Config{
		Topic: "idempotent", Partitions: 3, Producers: 3, Interval: 3 * time.Millisecond,
	})
	plain := load.Start(t, c, rec, load.Config{Topic: "plain", Partitions: 3, NonIdempotent: true})
	group := load.StartGroup(t, c, rec, load.GroupConfig{Group: "kills", Topic: "idempotent", Members: 2})
	unwatch := load.Watch(t, c, rec, "idempotent")
	producers.Wait(300, polltest.HangTimeout)

	kills := killRandomly(c, random, testDuration(killTestDuration, killTestShortDuration))

	c.WaitReady()
	c.WaitInSync("idempotent")
	producers.StopClean(polltest.HangTimeout)
	if errs := plain.Stop(polltest.HangTimeout); len(errs) > 0 {
		t.Logf("%d records of the plain producer failed, the first: %v", len(errs), errs[0])
	}
	group.WaitAll(rec, polltest.HangTimeout)
	group.Stop()
	unwatch()

	gap, _ := rec.History().LongestAckGap()
	t.Logf("%d kills, longest time without an acknowledgement %s", kills, gap)
	load.Check(t, c, rec, "idempotent", "plain")
}

// killRandomly kills and restarts nodes for duration d and returns the number of kills. At most one
// node is down at a time, but another may still be catching up.
func killRandomly(c *cluster.Cluster, random *rand.Rand, d time.Duration) (kills int) {
	next := time.NewTicker(killInterval)
	defer next.Stop()

	for end := time.After(d); ; kills++ {
		victim := c.Nodes[random.IntN(len(c.Nodes))]
		victim.Kill()
		down := time.NewTimer(time.Duration(random.Int64N(int64(killInterval / 2))))
		<-down.C
		victim.Start()

		select {
		case <-end:
			return kills + 1
		case <-next.C:
		}
	}
}

// testDuration returns full if E2E_LONG is set, and short otherwise.
func testDuration(full, short time.Duration) time.Duration {
	if os.Getenv("E2E_LONG") != "" {
		return full
	}
	return short
}
