package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

const (
	repairTopic       = "repair"
	repairRecordBytes = 32 << 10
	// repairWait exceeds the readers' deadline and the time that a rebuild takes.
	repairWait = 90 * time.Second
)

// repairCluster is an idle cluster with one partition, which nodes 0, 1 and 2 replicate. Node 0 is
// its first leader.
type repairCluster struct {
	retentionFixture
	replicas []metadata.Replica // initial replicas, by node
	indexes  []uint64           // log index by offset
}

func runRepairTest(t *testing.T, test func(*repairCluster)) {
	t.Helper()
	r := run(world.Options{Seed: 1, Scenario: "basic", Exclude: allClientIndexes()}, func(w *simulation) []Fault {
		w.TimeScale, w.UseDefaultLimits = 1, true
		w.startCluster()
		c := &repairCluster{retentionFixture: retentionFixture{simulation: w, t: t}}
		c.advance(8 * time.Second)

		c.request(0, &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: repairTopic, NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{0, 1, 2}}},
		}}})
		c.advance(5 * time.Second)
		c.replicas = c.partition().Replicas

		test(c)
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

func (c *repairCluster) partition() *metadata.Partition { return c.Image().Partition(repairTopic, 0) }

func (c *repairCluster) store(n metadata.NodeID) *memory.Store { return c.Machines[n].Disk.Store }

func (c *repairCluster) leader() metadata.NodeID {
	return c.RunningMachines()[0].Process.Node.Leadership(c.partition().RaftGroup).Node
}

// produce appends records, each in its own entry, and waits until the followers have them.
func (c *repairCluster) produce(records int) {
	c.t.Helper()
	for range records {
		record := batch.Record{Timestamp: c.Now.Time().UnixMilli(), Value: make([]byte, repairRecordBytes)}
		leader := c.leader()
		response, _ := c.request(leader, &kmsg.ProduceRequest{
			Version: 9, Acks: -1, TimeoutMillis: 4000,
			Topics: []kmsg.ProduceRequestTopic{{
				Topic:      repairTopic,
				Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build([]batch.Record{record})}},
			}},
		}).(*kmsg.ProduceResponse)
		if response == nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
			c.t.Fatalf("produce to node %d: got %+v, want success", leader, response)
		}

		state, _ := c.store(leader).State(memory.Live, c.partition().Replicas[leader].ID)
		c.indexes = append(c.indexes, state.Last.Index)
	}
	c.advance(time.Second)
}

func (c *repairCluster) trim(offset int64) {
	c.request(c.leader(), &kmsg.DeleteRecordsRequest{TimeoutMillis: 4000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: repairTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}},
	}}})
	c.advance(6 * time.Minute) // An erasure pass deletes the entries.
}

func (c *repairCluster) kill(n metadata.NodeID) {
	c.Crash(c.Machines[n], world.LoseUnsynced, "killed")
}

// damage destroys the entries of the offsets from first to last on a node.
func (c *repairCluster) damage(n metadata.NodeID, first, last int) {
	c.store(n).CorruptRange(c.replicas[n].ID, c.indexes[first], c.indexes[last])
}

// scrub makes the nodes read all their entries.
func (c *repairCluster) scrub(nodes ...metadata.NodeID) {
	for _, n := range nodes {
		p := c.Machines[n].Process
		c.RunInProcess(p, func() { _ = storage.Verify(background, p.Node.Store(), func(storage.VerifyProgress) {}) })
	}
}

// fillDisk leaves a node less free space than a record needs.
func (c *repairCluster) fillDisk(n metadata.NodeID) {
	const large = 1 << 40
	c.store(n).SetCapacity(large)
	c.store(n).SetCapacity(large - c.store(n).DiskSpace().Free + repairRecordBytes/2)
	c.advance(5 * time.Second)
}

// requireProblem checks that the status has a problem of the kind with the text in its reason.
func (c *repairCluster) requireProblem(kind clusterhealth.Kind, text string) {
	c.t.Helper()
	problems := c.assessHealth(c.RunningMachines()[0].Process).Problems
	matches := func(p clusterhealth.Problem) bool { return p.Kind == kind && strings.Contains(p.Reason, text) }
	if !slices.ContainsFunc(problems, matches) {
		c.t.Errorf("got problems %+v, want %s with %q", problems, kind, text)
	}
}

// requireFindings checks that the status explains its problems with exactly the given findings.
func (c *repairCluster) requireFindings(want ...string) {
	c.t.Helper()
	var got []string
	for _, f := range c.assessHealth(c.RunningMachines()[0].Process).Findings {
		got = append(got, string(f.Code))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("got findings %q, want %q", got, want)
	}
}

// requireNoDestructiveAdvice checks that the status suggests nothing that loses records.
func (c *repairCluster) requireNoDestructiveAdvice() {
	c.t.Helper()
	status := fmt.Sprintf("%+v", c.assessHealth(c.RunningMachines()[0].Process))
	for _, text := range []string{"corrupt-log", "topic trim", "salvage"} {
		if strings.Contains(status, text) {
			c.t.Errorf("got status %s, want no %q", status, text)
		}
	}
}

// requireHealthy checks that all logs are intact and identical, and that exactly the replicas on the
// given nodes were rebuilt.
func (c *repairCluster) requireHealthy(rebuilt ...metadata.NodeID) {
	c.t.Helper()
	c.advance(repairWait)
	if h := c.assessHealth(c.RunningMachines()[0].Process); !h.Healthy {
		c.t.Errorf("got problems %+v, want a healthy cluster", h.Problems)
	}
	c.checkReplicasIdentical(c.t, c.partition())

	for _, r := range c.partition().Replicas {
		if got, want := r.ID != c.replicas[r.Node].ID, slices.Contains(rebuilt, r.Node); got != want {
			c.t.Errorf("node %d: got rebuilt %t, want %t", r.Node, got, want)
		}
		if got := c.damagedOffsets(r); len(got) > 0 {
			c.t.Errorf("node %d: got damaged offsets %v, want none", r.Node, got)
		}
	}
}

func (c *repairCluster) damagedOffsets(r metadata.Replica) (offsets []int) {
	for offset, index := range c.indexes {
		if entry, _ := c.store(r.Node).EntryInfo(memory.Live, r.ID, index); entry.Damaged {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

func TestRepairCombinesCopiesOfSeveralReplicas(t *testing.T) {
	runRepairTest(t, func(c *repairCluster) {
		c.produce(10)
		c.damage(0, 1, 7)
		c.damage(1, 2, 4)
		c.damage(2, 4, 6)

		c.scrub(0)
		c.advance(repairWait)

		for _, r := range c.replicas {
			if got := c.damagedOffsets(r); !slices.Equal(got, []int{4}) {
				t.Errorf("node %d: got damaged offsets %v, want only 4, which has no copy", r.Node, got)
			}
		}
		c.requireProblem("corrupt-log", "offsets 4 to 4")
		c.trim(5)
		c.requireHealthy()
	})
}

func TestRepairNeverDiscardsFollowersAfterManyRepairs(t *testing.T) {
	runRepairTest(t, func(c *repairCluster) {
		c.produce(3)

		for range 1200 {
			c.damage(1, 1, 1)
			c.damage(2, 1, 1)
			c.scrub(1, 2)
			c.advance(20 * time.Millisecond)
		}

		c.requireHealthy()
	})
}

func TestRepairWaitsForDiskSpace(t *testing.T) {
	runRepairTest(t, func(c *repairCluster) {
		c.produce(10)
		for _, n := range []metadata.NodeID{1, 2} {
			c.fillDisk(n)
			c.damage(n, 3, 3)
		}

		c.scrub(1, 2)
		c.advance(repairWait)

		c.requireProblem("repair-waiting", "the disk is full")
		c.requireNoDestructiveAdvice()
		c.store(1).SetCapacity(0)
		c.store(2).SetCapacity(0)
		c.requireHealthy()
	})
}

func TestRepairWaitsForStoppedNode(t *testing.T) {
	runRepairTest(t, func(c *repairCluster) {
		c.produce(10)
		c.kill(2)
		c.damage(0, 3, 3)
		c.damage(1, 3, 3)

		c.scrub(0)
		c.advance(repairWait)

		c.requireProblem("repair-waiting", "node 2 is unreachable; start it")
		c.requireNoDestructiveAdvice()
		c.produce(1)

		// Only the protective checkpoint spares this restart the replay of the damaged entry.
		c.kill(0)
		c.Start(c.Machines[0])
		c.advance(repairWait)
		c.produce(1)

		c.Start(c.Machines[2])
		c.advance(repairWait)
		c.scrub(0, 1)
		c.requireHealthy()
	})
}

func TestRepairDiagnosisFollowsTheMembers(t *testing.T) {
	runRepairTest(t, func(c *repairCluster) {
		c.produce(10)
		for n := range metadata.NodeID(3) {
			c.damage(n, 3, 3)
		}
		c.scrub(0)
		c.advance(repairWait)
		c.requireProblem("corrupt-log", "offsets 3 to 3")

		c.Machines[2].Process.Paused = true
		c.advance(repairWait)
		c.requireProblem("repair-waiting", "node 2")
		c.requireNoDestructiveAdvice()

		c.resumeProcess(c.Machines[2].Process)
		c.advance(repairWait)
		c.requireProblem("corrupt-log", "offsets 3 to 3")
	})
}

func TestRepairOfReplicasThatCannotOpen(t *testing.T) {
	runRepairTest(t, func(c *repairCluster) {
		c.produce(10)
		for n := range metadata.NodeID(3) {
			c.kill(n)
			c.damage(n, int(n), int(n))
		}

		for _, m := range c.Members() {
			c.Start(m)
		}

		c.requireHealthy()
		c.produce(1)
	})
}

// A replica that must replay a deleted entry does not vote, so a second failure stops its partition.
func TestRebuildOfUnopenedReplicaWaitsForStoppedNode(t *testing.T) {
	runRepairTest(t, func(c *repairCluster) {
		c.produce(10)
		c.kill(1)
		c.damage(1, 3, 3)
		c.trim(8)
		c.kill(2)

		c.Start(c.Machines[1])
		c.advance(repairWait)

		c.requireProblem("leaderless", "start node 2 (down)")
		c.requireFindings("node-down", "repair-waiting")
		c.requireProblem("repair-waiting", "node 2 is unreachable; start it")
		c.requireNoDestructiveAdvice()
		c.Start(c.Machines[2])
		c.requireHealthy(1)
	})
}

func TestRebuildOfUnopenedReplicaSparesOnlyIntactCopy(t *testing.T) {
	runRepairTest(t, func(c *repairCluster) {
		c.produce(10)
		c.kill(1)
		c.damage(1, 3, 3)
		c.trim(6)
		c.damage(0, 7, 7)
		c.damage(2, 7, 7)

		// The check before the rebuild finds the other damage, and node 1 supplies the copy.
		c.Start(c.Machines[1])

		c.requireHealthy(1)
	})
}
