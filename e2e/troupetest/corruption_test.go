package troupetest_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// A corrupt replica is rebuilt from its peers without losing acknowledged records.
func TestCorruptTail(t *testing.T) {
	longtest.Require(t)
	forEachStore(t, func(t *testing.T, store troupetest.Option) {
		c := troupetest.Start(t, store, troupetest.Nodes(3), troupetest.Topic("t", 1))
		produce(t, c.Client(), "t", 0, 10)
		c.AwaitCaughtUp("t")
		victim := c.LeaderOf("t", 0)
		c.Kill(victim)
		c.CorruptTail(victim, "t", 0)
		produce(t, c.Client(), "t", 10, 20)
		c.Restart(victim)
		if output := c.Log(victim); !strings.Contains(output, "failed its integrity check") {
			t.Errorf("broker did not log the corruption:\n%s", output)
		}
		c.AwaitInSync("t", 3)
		if n := sumEndOffsets(t, c, "t"); n != 20 {
			t.Errorf("got %d records, want 20", n)
		}
		c.CheckReplicasEqual()
	})
}

// After a power loss, a single broker has all acknowledged records and at most one unacknowledged
// record.
func TestPowerLossSingleBroker(t *testing.T) {
	forEachStore(t, func(t *testing.T, store troupetest.Option) {
		c := troupetest.Start(t, store, troupetest.Topic("t", 3))
		stop := startProducing(t, c.Client(kgo.ProducerLinger(0)), "t")
		for sumEndOffsets(t, c, "t") < 50 { // poll until enough records exist
		}
		c.PowerLoss(1)
		c.Restart(1)
		acknowledged := stop()
		c.CheckAcknowledged(acknowledged...)
		if n, minRecords := sumEndOffsets(t, c, "t"), int64(len(acknowledged)); n < minRecords || n > minRecords+1 {
			t.Errorf("got %d records, want the %d acknowledged and at most one more", n, minRecords)
		}
	})
}

// forEachStore runs a test with in-memory and on-disk storage.
func forEachStore(t *testing.T, test func(*testing.T, troupetest.Option)) {
	t.Run("in memory", func(t *testing.T) { test(t, troupetest.Nodes(1)) })
	t.Run("on disk", func(t *testing.T) { test(t, troupetest.OnDisk()) })
}
