package supervisor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/actors/internal/ordering"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// nearRacks contains nodes 1 and 2 of testNodes(3, 3).
const nearRacks = "rack0,rack1"

type leaderCounts = map[metadata.NodeID]int

func (tc *testCluster) setLeaderRacks(racks string) {
	tc.t.Helper()
	tc.mustApply(setNodeConfig(metadata.DefaultNode, configdef.DefaultLeaderRacks, racks))
}

// createWithPlacer creates a topic with three replicas per partition, and returns its placement.
func (tc *testCluster) createWithPlacer(name string, partitions int, configs map[string]string) [][]metadata.NodeID {
	tc.t.Helper()
	id := metadata.TopicID{byte(len(tc.image().Topics) + 1), 4}
	topic := &metadata.CreateTopic{Name: name, ID: id, Configs: configs}
	c := tc.reserve(new(Placer), Request{CreateTopic: topic, Partitions: partitions, ReplicationFactor: 3})
	tc.mustApply(*c)
	return c.CreateTopic.Placement
}

func (tc *testCluster) expectLeaders(topic string, want leaderCounts) {
	tc.t.Helper()
	if _, got := tc.topicLoad(topic); !maps.Equal(got, want) {
		tc.t.Fatalf("preferred leaders of %s by node = %v, want %v", topic, got, want)
	}
}

// expectRacksFirst verifies that no voter in a preferred rack follows a replica outside them.
func (tc *testCluster) expectRacksFirst() {
	tc.t.Helper()
	image := tc.image()
	for p := range allPartitions(image) {
		racks := image.LeaderRacksOf(p)
		isInside := func(n metadata.NodeID) bool { return racks.Contains(image.Nodes[n]) }
		insideFirst := func(a, b metadata.NodeID) int { return ordering.TrueFirst(isInside(a), isInside(b)) }
		if !slices.IsSortedFunc(p.VoterNodes(), insideFirst) {
			tc.t.Fatalf("%s-%d has voters %v, want those in %v first", p.Topic, p.Index, p.VoterNodes(), racks)
		}
	}
}

func TestLeaderRacksReorderExistingPartitions(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 3)...)
	h.createOffsetsTopic(6)
	h.placeTopic("t", 12, 3)

	h.setLeaderRacks(nearRacks)
	h.runUntilStable()

	h.expectLeaders("t", leaderCounts{1: 6, 2: 6, 3: 0})
	h.expectLeaders(metadata.ConsumerOffsets, leaderCounts{1: 3, 2: 3, 3: 0})
	h.expectRacksFirst()

	h.setLeaderRacks("")
	h.runUntilStable()

	h.expectLeaders("t", leaderCounts{1: 4, 2: 4, 3: 4})
}

func TestLeaderRacksApplyToNewPartitions(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 3)...)
	h.setLeaderRacks(nearRacks)

	h.createWithPlacer("default", 6, nil)
	h.createWithPlacer("distant", 6, map[string]string{configdef.TopicLeaderRacks: "rack2"})
	h.createWithPlacer("anywhere", 6, map[string]string{configdef.TopicLeaderRacks: ""})
	added := &metadata.CreatePartitions{ID: h.image().Topics["default"].ID, From: 6}
	h.mustApply(*h.reserve(new(Placer), Request{CreatePartitions: added, Partitions: 4, ReplicationFactor: 3}))

	h.expectLeaders("default", leaderCounts{1: 5, 2: 5, 3: 0})
	h.expectLeaders("distant", leaderCounts{1: 0, 2: 0, 3: 6})
	h.expectLeaders("anywhere", leaderCounts{1: 2, 2: 2, 3: 2})
	h.expectRacksFirst()
	if moves := h.plan(); len(moves) > 0 {
		t.Errorf("planned %+v after the placement, want no moves", moves)
	}
}

func TestLeaderRacksDoNotChangeReplicaPlacement(t *testing.T) {
	place := func(racks string) [][]metadata.NodeID {
		h := newTestCluster(t, testNodes(7, 4)...)
		h.setLeaderRacks(racks)

		placement := h.createWithPlacer("t", 20, nil)
		for _, nodes := range placement {
			slices.Sort(nodes)
		}
		return placement
	}

	if got, want := place("rack1"), place(""); !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("placed replicas on %v, want %v as without a preference", got, want)
	}
}

func TestLeaderRacksExceptions(t *testing.T) {
	// Each case starts with one partition on nodes 3, 1 and 2. Node 4 shares the rack of node 1.
	reassign := func(h *testCluster, c metadata.AlterReplicas) {
		c.RaftGroup = h.image().Partition("t", 0).RaftGroup
		h.mustApply(metadata.Command{AlterReplicas: &c})
		h.completeMoves()
	}
	cordon := func(h *testCluster, n metadata.NodeID) { h.mustApply(setNodeConfig(n, configdef.CordonedLogDirs, "*")) }

	for name, c := range map[string]struct {
		racks   string
		prepare func(*testCluster)
		want    []metadata.NodeID
	}{
		"no exception":       {racks: nearRacks, prepare: func(*testCluster) {}, want: []metadata.NodeID{1, 2, 3}},
		"rack without nodes": {racks: "rakc0", prepare: func(*testCluster) {}, want: []metadata.NodeID{3, 1, 2}},
		"down node": {
			racks:   nearRacks,
			prepare: func(h *testCluster) { h.down[1] = true },
			want:    []metadata.NodeID{2, 1, 3},
		},
		"only node is down": {
			racks:   "rack0",
			prepare: func(h *testCluster) { h.down[1] = true },
			want:    []metadata.NodeID{1, 3, 2},
		},
		"cordoned node": {
			racks:   nearRacks,
			prepare: func(h *testCluster) { cordon(h, 1) },
			want:    []metadata.NodeID{2, 1, 3},
		},
		"cordoned leader": {
			racks:   nearRacks,
			prepare: func(h *testCluster) { cordon(h, 3) },
			want:    []metadata.NodeID{1, 2, 3},
		},
		"draining node": {
			racks:   nearRacks,
			prepare: func(h *testCluster) { h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 1}}) },
			want:    []metadata.NodeID{2, 4, 3},
		},
		"read replica": {
			racks: "rack0",
			prepare: func(h *testCluster) {
				targets := []metadata.Target{{Node: 3}, {Node: 2}, {Node: 1, Role: metadata.Reader}}
				reassign(h, metadata.AlterReplicas{Targets: targets, TargetVoters: 2})
			},
			want: []metadata.NodeID{3, 2, 1},
		},
		"pinned": {
			racks: nearRacks,
			prepare: func(h *testCluster) {
				targets := []metadata.Target{{Node: 3}, {Node: 1}, {Node: 2}}
				reassign(h, metadata.AlterReplicas{Targets: targets, Pin: true})
			},
			want: []metadata.NodeID{3, 1, 2},
		},
		"paused": {
			racks: nearRacks,
			prepare: func(h *testCluster) {
				h.mustApply(setNodeConfig(metadata.DefaultNode, configdef.AutoReplicaRebalance, "false"))
			},
			want: []metadata.NodeID{3, 1, 2},
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestCluster(t, testNodes(4, 3)...)
			h.createTopic("t", []metadata.NodeID{3, 1, 2})
			c.prepare(h)

			h.setLeaderRacks(c.racks)
			h.runUntilStable()

			if got := h.image().Partition("t", 0).Nodes(); !slices.Equal(got, c.want) {
				t.Errorf("got assignment %v, want %v", got, c.want)
			}
		})
	}
}

// An operator who corrects the setting must not have to wait for the rest of the earlier plan.
func TestLeaderRacksChangeDiscardsPlan(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 3)...)
	h.placeTopic("t", 12, 3)
	s := New(Limits{})
	planned := func() int { return len(s.RunRound(Input{Image: h.image(), Usable: h.usable}).Status.Planned) }

	h.setLeaderRacks("rack2")
	if got := planned(); got != 8 {
		t.Fatalf("planned %d moves, want 8", got)
	}

	h.setLeaderRacks("")
	if got := planned(); got != 0 {
		t.Errorf("planned %d moves after the preference was removed, want 0", got)
	}
}

// For any layout and mix of preferences, the supervisor converges without copying data.
func TestLeaderRacksConverge(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 200), func(t *rapid.T) {
		rackCount := rapid.IntRange(1, 4).Draw(t, "racks")
		rackNames := []string{"rack0", "rack1", "rack2", "rack3"}[:rackCount]
		drawRacks := func() string {
			return strings.Join(rapid.SliceOfDistinct(rapid.SampledFrom(rackNames), rapid.ID).Draw(t, "preferred"), ",")
		}

		h := &testCluster{t: t}
		h.bootstrap(testNodes(rapid.IntRange(3, 8).Draw(t, "nodes"), rackCount))
		for i := range rapid.IntRange(1, 4).Draw(t, "topics") {
			var configs map[string]string
			if rapid.Bool().Draw(t, "override") {
				configs = map[string]string{configdef.TopicLeaderRacks: drawRacks()}
			}
			h.createWithPlacer(fmt.Sprint("t", i), rapid.IntRange(1, 12).Draw(t, "partitions"), configs)
		}
		h.expectRacksFirst()
		h.runUntilStable()

		h.setLeaderRacks(drawRacks())
		copies := h.runUntilStable()

		h.expectRacksFirst()
		if copies > 0 {
			t.Fatalf("copied %d replicas, want 0", copies)
		}
	})
}

// Partitions without a voter in the preferred racks are balanced among their own nodes, and do not
// draw leaderships out of the racks.
func TestLeaderRacksWithoutVoter(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 3)...)
	inside := slices.Repeat([][]metadata.NodeID{{2, 1}, {3, 1}}, 2)
	outside := slices.Repeat([][]metadata.NodeID{{2, 3}}, 2)
	h.createTopic("t", slices.Concat(inside, outside)...)

	h.setLeaderRacks("rack0")
	h.runUntilStable()

	h.expectLeaders("t", leaderCounts{1: 4, 2: 1, 3: 1})
}
