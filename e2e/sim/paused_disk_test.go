package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// requireAcks sends records to node 0, and checks whether each is acknowledged. It takes too little
// time for the node to give up its leadership.
func (c *partitionCluster) requireAcks(records int, want bool) {
	c.t.Helper()
	for i := range records {
		if got := c.tryProduce(0, 200*time.Millisecond); got != want {
			c.t.Fatalf("record %d: got acknowledged %t, want %t", i, got, want)
		}
	}
}

func TestPausedLeaderDiskDelaysNoProducerOrConsumer(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.produce(3)
		before, _ := c.store(0).State(memory.Durable, c.replicas[0].ID)
		c.Machines[0].Disk.Hung = true

		c.requireAcks(60, true) // more than the caches hold
		c.requireRecords(63)

		if after, _ := c.store(0).State(memory.Durable, c.replicas[0].ID); after.Last != before.Last || c.leader() != 0 {
			t.Fatalf("got leader %d and log end %v on node 0, want leader 0 and %v", c.leader(), after.Last, before.Last)
		}
		c.Machines[0].Disk.Hung = false
		c.requireHealthy()
	})
}

func TestPausedCoordinatorDiskDelaysNoOffsetCommit(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		find := func() *kmsg.FindCoordinatorResponse {
			return c.request(0, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "g"}).(*kmsg.FindCoordinatorResponse)
		}
		find()
		c.advance(5 * time.Second) // The first request creates the offsets topic.
		coordinator := metadata.NodeID(find().NodeID)
		c.Machines[coordinator].Disk.Hung = true

		response, _ := c.request(coordinator, &kmsg.OffsetCommitRequest{
			Version: 8, Group: "g", Generation: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: testTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7, LeaderEpoch: -1}},
			}},
		}).(*kmsg.OffsetCommitResponse)

		if response == nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Errorf("got %+v, want a successful commit", response)
		}
	})
}

func TestPausedDiskDelaysNoNewProducer(t *testing.T) {
	// Only a follower's pause permits the reservation of further blocks.
	for distanceFromLeader, producers := range []int{metadata.ProducerIDBlockSize, 2 * metadata.ProducerIDBlockSize} {
		runPartitionTest(t, func(c *partitionCluster) {
			paused := (c.Machines[0].Process.Node.MetaLeader() + metadata.NodeID(distanceFromLeader)) % 3
			c.Machines[paused].Disk.Hung = true

			for i := range producers {
				response, _ := c.request(paused, &kmsg.InitProducerIDRequest{}).(*kmsg.InitProducerIDResponse)
				if response == nil || response.ErrorCode != 0 {
					t.Fatalf("producer %d: got %+v, want a producer ID", i, response)
				}
			}
		})
	}
}

func TestPausedLeaderDiskIsNoCopy(t *testing.T) {
	for name, weaken := range map[string]func(*partitionCluster){
		"a follower is paused too": func(c *partitionCluster) { c.Machines[1].Disk.Hung = true },
		"min.insync.replicas=3": func(c *partitionCluster) {
			c.request(0, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: testTopic,
				Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "min.insync.replicas", Value: new("3")}},
			}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			runPartitionTest(t, func(c *partitionCluster) {
				c.produce(3)
				weaken(c)
				c.Machines[0].Disk.Hung = true

				c.requireAcks(2, false)

				c.Machines[0].Disk.Hung = false
				c.requireAcks(1, true)
			})
		})
	}
}

// Decisions that give up another copy rely on the caught-up voters.
func TestPausedLeaderDiskIsInSyncButNotCaughtUp(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		leader := c.replicas[0].ID
		c.Machines[0].Disk.Hung = true
		c.produce(1)

		if v := c.view(0); slices.Contains(v.CaughtUp, leader) || !slices.Contains(v.InSync, leader) {
			t.Errorf("during the pause: got caught up %v and ISR %v, want %d only in the ISR", v.CaughtUp, v.InSync, leader)
		}

		c.Machines[0].Disk.Hung = false
		c.advance(3 * time.Second)
		if v := c.view(0); len(v.CaughtUp) != 3 {
			t.Errorf("after the pause: got caught up %v, want all voters", v.CaughtUp)
		}
	})
}

func TestPausedLeaderDiskHoldsProducersAtTheMemoryLimit(t *testing.T) {
	const memory, limit = 16 << 20, 1 << 20
	runPartitionTestWithMemory(t, memory, func(c *partitionCluster) {
		c.Machines[0].Disk.Hung = true

		acknowledged := 0
		for acknowledged*testRecordBytes <= limit && c.tryProduce(0, 200*time.Millisecond) {
			acknowledged++
		}

		if got := acknowledged * testRecordBytes; got > limit || got < limit*9/10 {
			t.Errorf("got %d acknowledged bytes, want nearly the limit of %d", got, limit)
		}
		c.Machines[0].Disk.Hung = false
		c.requireAcks(1, true)
	})
}

func TestPowerFailureDuringPauseLosesNoRecord(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.Machines[0].Disk.Hung = true
		c.requireAcks(10, true)

		for n := range metadata.NodeID(3) {
			c.kill(n)
		}
		c.Machines[0].Disk.Hung = false
		for _, m := range c.Members() {
			c.Start(m)
		}

		c.requireHealthy()
		c.requireRecords(10)
	})
}

func TestHungLeaderDiskLosesLeadership(t *testing.T) {
	runPartitionTest(t, func(c *partitionCluster) {
		c.Machines[0].Disk.Hung = true
		c.requireAcks(10, true)

		c.advance(15 * time.Second)

		if got := c.leader(); got != 1 && got != 2 {
			t.Errorf("got leader %d, want node 1 or 2", got)
		}
		c.requireRecords(10)
	})
}

func TestPausedDiskScenario(t *testing.T) {
	longtest.Require(t)

	for seed := range seedCount(4) {
		for _, v := range Run(world.Options{Seed: seed, Scenario: "paused-disk+transactions+shares"}).Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}
