package sim

import (
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// retentionFixture is a cluster with one topic, each partition of which holds a record that expires
// a few seconds after the test begins: before a stale node can be fenced.
type retentionFixture struct {
	*simulation
	t                    *testing.T
	metaLeader, follower metadata.NodeID
}

func runRetentionTest(t *testing.T, replicas int16, test func(retentionFixture)) {
	r := run(world.Options{Seed: 1, Scenario: "basic", Exclude: allClientIndexes()}, func(w *simulation) []Fault {
		w.Settings, w.TimeScale = map[string]string{"log.retention.check.interval.ms": "500"}, 1
		w.startCluster()
		s := retentionFixture{simulation: w, t: t}
		s.advance(8 * time.Second)
		s.metaLeader = w.RunningMachines()[0].Process.Node.MetaLeader()
		s.follower = w.NodeIDs[(slices.Index(w.NodeIDs, s.metaLeader)+1)%len(w.NodeIDs)]
		s.request(s.metaLeader, &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{
			{Topic: failoverTopic, NumPartitions: 3, ReplicationFactor: replicas},
		}})
		s.configure("retention.ms", "6000")
		s.advance(10 * time.Second)
		if !s.followerLeads() {
			t.Fatal("setup: the metadata follower leads no partition")
		}
		s.produceToAll()
		test(s)
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

func (f retentionFixture) advance(d time.Duration) { f.Run(f.Now.Plus(d)) }

// request returns the node's response, or nil if the request failed.
func (f retentionFixture) request(to metadata.NodeID, r kmsg.Request) (response kmsg.Response) {
	done := false
	send := func(c *clients.Client) {
		var err error
		if response, err = c.Request(to, r); err != nil {
			f.t.Logf("%T to node %d: %v", r, to, err)
		}
		done = true
	}
	f.After(0, func() { f.Spawn("client", send) })
	for !done && !f.Stopped {
		f.advance(10 * time.Millisecond)
	}
	return response
}

// configure replaces the topic's configuration with one setting.
func (f retentionFixture) configure(key, value string) {
	f.t.Helper()
	r, ok := f.request(f.metaLeader, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: failoverTopic,
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}).(*kmsg.AlterConfigsResponse)
	if !ok || r.Resources[0].ErrorCode != 0 {
		f.t.Fatalf("set %s: %+v", key, r)
	}
}

func (f retentionFixture) produceToAll() {
	f.t.Helper()
	for _, p := range f.Image().Topics[failoverTopic].Partitions {
		records := batch.Build([]batch.Record{{Timestamp: f.Now.Time().UnixMilli(), Value: make([]byte, 65<<10)}})
		r, ok := f.request(f.leaders()[p.RaftGroup], &kmsg.ProduceRequest{
			Version: 9, Acks: -1, TimeoutMillis: 4000, Topics: []kmsg.ProduceRequestTopic{{
				Topic:      failoverTopic,
				Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.Index, Records: records}},
			}},
		}).(*kmsg.ProduceResponse)
		if !ok || r.Topics[0].Partitions[0].ErrorCode != 0 {
			f.t.Errorf("produce to partition %d: %+v", p.Index, r)
		}
	}
}

// sever cuts the link between two nodes if by is 1, and restores it if by is -1.
func (f retentionFixture) sever(a, b metadata.NodeID, by int) {
	f.AdjustBlockCount(a, b, by)
	f.AdjustBlockCount(b, a, by)
}

func (f retentionFixture) followerLeads() bool {
	return slices.Contains(slices.Collect(maps.Values(f.leaders())), f.follower)
}

func (f retentionFixture) expectLogStart(want int64) {
	f.t.Helper()
	for raftGroup, id := range f.leaders() {
		if start := f.Machines[id].Process.Node.Replica(raftGroup).View().LogStart; start != want {
			f.t.Errorf("Raft group %d starts at offset %d, want %d", raftGroup, start, want)
		}
	}
}

func TestStaleMetadataFencesNodeWithoutDeletingRecords(t *testing.T) {
	runRetentionTest(t, 3, func(s retentionFixture) {
		node := s.Machines[s.follower].Process.Node
		s.sever(s.metaLeader, s.follower, 1)
		s.configure("retention.ms", "-1")
		s.advance(15 * time.Second)
		for range 400 {
			if s.advance(50 * time.Millisecond); s.followerLeads() {
				s.t.Error("the stale node leads a partition")
				break
			}
		}
		if s.request(s.follower, &kmsg.MetadataRequest{}) != nil || node.CheckReady() == nil {
			t.Error("the stale node serves clients or is ready")
		}
		problems := s.assessHealth(s.healthyMachine([]metadata.NodeID{s.metaLeader, s.follower}).Process).Problems
		if !slices.ContainsFunc(problems, func(p clusterhealth.Problem) bool {
			return p.Kind == clusterhealth.NodeFenced
		}) {
			t.Errorf("the cluster status does not show the fenced node: %+v", problems)
		}
		s.expectLogStart(0)
		s.produceToAll()

		s.sever(s.metaLeader, s.follower, -1)
		s.advance(10 * time.Second)
		if err := node.CheckReady(); err != nil || !s.followerLeads() {
			t.Errorf("after catching up: readiness error = %v, leads = %v", err, s.followerLeads())
		}
		s.expectLogStart(0)
		s.produceToAll()
	})
}

func TestRestartedNodeServesNoClientWithOutdatedMetadata(t *testing.T) {
	runRetentionTest(t, 3, func(s retentionFixture) {
		machine := s.Machines[s.follower]
		s.Crash(machine, world.KeepUnsyncedPrefix, "killed")
		s.sever(s.metaLeader, s.follower, 1)
		s.configure("retention.ms", "-1")
		s.Start(machine)
		for range 40 {
			if s.advance(500 * time.Millisecond); s.request(s.follower, &kmsg.MetadataRequest{}) != nil {
				t.Error("the node served a client before it applied the change")
				break
			}
		}
		s.sever(s.metaLeader, s.follower, -1)
		if s.advance(15 * time.Second); s.request(s.follower, &kmsg.MetadataRequest{}) == nil {
			t.Error("the node rejects clients after it has caught up")
		}
	})
}

func TestNodeRestartsWithoutMetadataQuorum(t *testing.T) {
	runRetentionTest(t, 1, func(s retentionFixture) {
		for _, m := range s.RunningMachines() {
			s.Crash(m, world.KeepUnsyncedPrefix, "killed")
		}
		s.Start(s.Machines[s.follower])
		if s.advance(5 * time.Second); s.request(s.follower, &kmsg.MetadataRequest{}) == nil {
			t.Error("the node rejects clients")
		}
	})
}

func TestBriefMetadataLagCausesNoFailover(t *testing.T) {
	runRetentionTest(t, 3, func(s retentionFixture) {
		for range 5 {
			s.sever(s.metaLeader, s.follower, 1)
			s.configure("retention.ms", "6000")
			s.advance(8 * time.Second)
			s.produceToAll()
			if !s.followerLeads() {
				t.Error("the node lost its leadership")
			}
			s.sever(s.metaLeader, s.follower, -1)
			s.advance(3 * time.Second)
		}
	})
}

func TestMetadataChecksTolerateOverload(t *testing.T) {
	runRetentionTest(t, 3, func(s retentionFixture) {
		before := s.leaders()
		s.BatchCost = 50 * time.Millisecond
		for i := range 30 {
			s.configure("retention.ms", strconv.Itoa(6000+i))
			s.advance(2 * time.Second)
			if after := s.leaders(); !maps.Equal(after, before) {
				t.Errorf("leaders changed from %v to %v", before, after)
				break
			}
		}
		s.expectLogStart(1)
	})
}

func TestMetadataQuorumLossSuspendsDeletionButNotService(t *testing.T) {
	runRetentionTest(t, 1, func(s retentionFixture) {
		severAll := func(by int) {
			for i, id := range s.NodeIDs {
				s.sever(id, s.NodeIDs[(i+1)%len(s.NodeIDs)], by)
			}
		}
		// Retention by size, unlike retention by time, does not depend on the clocks of peers.
		s.configure("retention.bytes", "0")
		s.advance(2 * time.Second)
		s.expectLogStart(1)
		severAll(1)
		s.advance(time.Second)
		s.produceToAll()
		s.advance(time.Minute)
		s.expectLogStart(1)
		s.produceToAll()
		severAll(-1)
		s.advance(15 * time.Second)
		s.expectLogStart(3)
	})
}
