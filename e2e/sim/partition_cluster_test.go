package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

const (
	testTopic       = "test"
	testRecordBytes = 32 << 10
	// repairWait exceeds the readers' deadline and the time that a rebuild takes.
	repairWait = 90 * time.Second
)

// partitionCluster is an idle cluster with one partition, which nodes 0, 1 and 2 replicate. Node 0
// is its first leader.
type partitionCluster struct {
	retentionFixture
	replicas []metadata.Replica // initial replicas, by node
	indexes  []uint64           // log index by offset
}

func runPartitionTest(t *testing.T, test func(*partitionCluster)) {
	t.Helper()
	runPartitionTestWithMemory(t, 0, test)
}

func runPartitionTestWithMemory(t *testing.T, memory int64, test func(*partitionCluster)) {
	t.Helper()
	r := run(world.Options{Seed: 1, Scenario: "basic", Exclude: allClientIndexes()}, func(w *simulation) []Fault {
		w.TimeScale, w.UseDefaultLimits, w.Memory = 1, true, memory
		w.startCluster()
		c := &partitionCluster{retentionFixture: retentionFixture{simulation: w, t: t}}
		c.advance(8 * time.Second)

		c.request(0, &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: testTopic, NumPartitions: -1, ReplicationFactor: -1,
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

func (c *partitionCluster) partition() *metadata.Partition { return c.Image().Partition(testTopic, 0) }

func (c *partitionCluster) store(n metadata.NodeID) *memory.Store { return c.Machines[n].Disk.Store }

func (c *partitionCluster) leader() metadata.NodeID {
	return c.RunningMachines()[0].Process.Node.Leadership(c.partition().RaftGroup).Node
}

// tryProduce sends one record with acks=all, and reports whether it was acknowledged in time.
func (c *partitionCluster) tryProduce(to metadata.NodeID, timeout time.Duration) bool {
	record := batch.Record{Timestamp: c.Now.Time().UnixMilli(), Value: make([]byte, testRecordBytes)}
	response, _ := c.request(to, &kmsg.ProduceRequest{
		Version: 9, Acks: -1, TimeoutMillis: int32(timeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{
			Topic:      testTopic,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build([]batch.Record{record})}},
		}},
	}).(*kmsg.ProduceResponse)
	return response != nil && response.Topics[0].Partitions[0].ErrorCode == 0
}

// produce appends records, each in its own entry, and waits until the followers have them.
func (c *partitionCluster) produce(records int) {
	c.t.Helper()
	for range records {
		leader := c.leader()
		if !c.tryProduce(leader, 4*time.Second) {
			c.t.Fatalf("node %d did not acknowledge a record", leader)
		}

		c.indexes = append(c.indexes, c.view(leader).Applied())
	}
	c.advance(time.Second)
}

func (c *partitionCluster) trim(offset int64) {
	c.request(c.leader(), &kmsg.DeleteRecordsRequest{TimeoutMillis: 4000, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: testTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}},
	}}})
	c.advance(6 * time.Minute) // An erasure pass deletes the entries.
}

func (c *partitionCluster) kill(n metadata.NodeID) {
	c.Crash(c.Machines[n], world.LoseUnsynced, "killed")
}

// damage destroys the entries of the offsets from first to last on a node.
func (c *partitionCluster) damage(n metadata.NodeID, first, last int) {
	c.store(n).CorruptRange(c.replicas[n].ID, c.indexes[first], c.indexes[last])
}

// scrub makes the nodes read all their entries.
func (c *partitionCluster) scrub(nodes ...metadata.NodeID) {
	for _, n := range nodes {
		p := c.Machines[n].Process
		c.RunInProcess(p, func() { _ = storage.Verify(background, p.Node.Store(), func(storage.VerifyProgress) {}) })
	}
}

// fillDisk leaves a node less free space than a record needs.
func (c *partitionCluster) fillDisk(n metadata.NodeID) {
	const large = 1 << 40
	c.store(n).SetCapacity(large)
	c.store(n).SetCapacity(large - c.store(n).DiskSpace().Free + testRecordBytes/2)
	c.advance(5 * time.Second)
}

// requireProblem checks that the status has a problem of the kind with the text in its reason.
func (c *partitionCluster) requireProblem(kind clusterhealth.Kind, text string) {
	c.t.Helper()
	problems := c.assessHealth(c.RunningMachines()[0].Process).Problems
	matches := func(p clusterhealth.Problem) bool { return p.Kind == kind && strings.Contains(p.Reason, text) }
	if !slices.ContainsFunc(problems, matches) {
		c.t.Errorf("got problems %+v, want %s with %q", problems, kind, text)
	}
}

// requireFindings checks that the status explains its problems with exactly the given findings.
func (c *partitionCluster) requireFindings(want ...string) {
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
func (c *partitionCluster) requireNoDestructiveAdvice() {
	c.t.Helper()
	status := fmt.Sprintf("%+v", c.assessHealth(c.RunningMachines()[0].Process))
	for _, text := range []string{"corrupt-log", "topic trim", "salvage"} {
		if strings.Contains(status, text) {
			c.t.Errorf("got status %s, want no %q", status, text)
		}
	}
}

// requireHealthy checks that all logs are intact and identical, and that exactly the replicas on
// the given nodes were rebuilt.
func (c *partitionCluster) requireHealthy(rebuilt ...metadata.NodeID) {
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

func (c *partitionCluster) damagedOffsets(r metadata.Replica) (offsets []int) {
	for offset, index := range c.indexes {
		if entry, _ := c.store(r.Node).EntryInfo(memory.Live, r.ID, index); entry.Damaged {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

func (c *partitionCluster) view(n metadata.NodeID) *replica.View {
	return c.Machines[n].Process.Node.Replica(c.partition().RaftGroup).View()
}

// requireRecords fetches the partition from its leader, and checks the number of records.
func (c *partitionCluster) requireRecords(want int64) {
	c.t.Helper()
	for next := int64(0); next < want; {
		part := kmsg.NewFetchRequestTopicPartition()
		part.FetchOffset, part.PartitionMaxBytes = next, 4*testRecordBytes
		response, _ := c.request(c.leader(), &kmsg.FetchRequest{
			Version: 11, ReplicaID: -1, MaxBytes: 1 << 20, SessionEpoch: -1,
			Topics: []kmsg.FetchRequestTopic{{Topic: testTopic, Partitions: []kmsg.FetchRequestTopicPartition{part}}},
		}).(*kmsg.FetchResponse)
		if response == nil {
			c.t.Fatalf("fetch offset %d: got no response", next)
		}

		got := response.Topics[0].Partitions[0]
		first, _, ok := batch.Next(got.RecordBatches)
		if !ok || first.BaseOffset() != next || got.HighWatermark != want {
			c.t.Fatalf("fetch offset %d: got error %d, %d bytes and high watermark %d, want its batch and %d",
				next, got.ErrorCode, len(got.RecordBatches), got.HighWatermark, want)
		}
		next = first.NextOffset()
	}
}
