package supervisor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// testCluster is a metadata state machine to which tests apply plans.
type testCluster struct {
	t interface {
		Helper()
		Fatalf(string, ...any)
	}
	m     *metadata.Machine
	index uint64
	down  map[metadata.NodeID]bool
	log   uint64 // simulated partition log index
}

func newTestCluster(t *testing.T, nodes ...metadata.Node) *testCluster {
	h := &testCluster{t: t}
	h.bootstrap(nodes)
	return h
}

func (tc *testCluster) bootstrap(nodes []metadata.Node) {
	tc.m, tc.down = metadata.NewMachine(), map[metadata.NodeID]bool{}
	initialNodes := map[metadata.NodeID]uint64{}
	for _, n := range nodes[:min(3, len(nodes))] {
		initialNodes[n.ID] = n.Incarnation
	}
	tc.mustApply(metadata.Command{
		FormCluster: &metadata.FormCluster{ClusterID: "c", InitialNodes: initialNodes},
	})
	for _, n := range nodes {
		tc.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: n}})
	}
	tc.completeMoves()
}

// testNodes returns n nodes distributed over the given number of racks. Zero means no racks.
func testNodes(n, racks int) (all []metadata.Node) {
	for i := range n {
		node := metadata.Node{ID: metadata.NodeID(i + 1), Incarnation: uint64(i + 1)}
		if racks > 0 {
			node.Rack = fmt.Sprint("rack", i%racks)
		}
		all = append(all, node)
	}
	return all
}

func (tc *testCluster) image() *metadata.Image { return tc.m.Image() }

func (tc *testCluster) plan() []Move {
	return computePlan(planInput{image: tc.image(), usable: tc.usable})
}

func (tc *testCluster) usable(n metadata.NodeID) bool { return !tc.down[n] }

// applyCommand applies c. Registered nodes default to this build's features.
func (tc *testCluster) applyCommand(c metadata.Command) metadata.Result {
	tc.t.Helper()
	if c.RegisterNode != nil && c.RegisterNode.Node.Features == nil {
		c.RegisterNode.Node.Features = metadata.Features
	}
	data, err := c.Encode()
	if err != nil {
		tc.t.Fatalf("encode %+v: %v", c, err)
	}

	tc.index++
	r, err := tc.m.Apply(tc.index, 1, data)
	if err != nil {
		tc.t.Fatalf("apply %s: %v", data, err)
	}
	return r.(metadata.Result)
}

func (tc *testCluster) mustApply(c metadata.Command) {
	tc.t.Helper()
	if r := tc.applyCommand(c); r.Err != nil {
		tc.t.Fatalf("command %s was rejected: %v", formatCommands(c), r.Err)
	}
}

// formatCommands returns the commands as JSON, because %+v prints only the addresses of their
// operations.
func formatCommands(commands ...metadata.Command) string {
	var all []string
	for _, c := range commands {
		text, err := metadata.Marshal(&c)
		if err != nil {
			text = []byte(err.Error())
		}
		all = append(all, string(text))
	}
	return strings.Join(all, ", ")
}

func (tc *testCluster) createTopic(name string, placement ...[]metadata.NodeID) {
	tc.t.Helper()
	id := metadata.TopicID{byte(len(tc.image().Topics) + 1), 1}
	tc.mustApply(metadata.Command{CreateTopic: &metadata.CreateTopic{Name: name, ID: id, Placement: placement}})
}

// placeTopic creates a topic with automatic placement.
func (tc *testCluster) placeTopic(name string, partitions, replicas int) {
	tc.t.Helper()
	placement, err := newClusterLoad(tc.image(), tc.usable).placePartitions(partitions, replicas, nil)
	if err != nil {
		tc.t.Fatalf("place topic %s: %v", name, err)
	}
	tc.createTopic(name, placement...)
}

// completeMoves completes all reassignments, except those with a pending voter on a failed node.
func (tc *testCluster) completeMoves() {
	tc.t.Helper()
	tc.log++
	all := slices.Collect(allPartitions(tc.image()))
	if tc.image().Meta != nil {
		all = append(all, tc.image().Meta)
	}

	for _, p := range all {
		if !p.IsReconfiguring() || slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool {
			return r.Pending && r.Role == metadata.Voter && tc.down[r.Node]
		}) {
			continue
		}

		s := metadata.MembershipReport{RaftGroup: p.RaftGroup, Version: p.Version, Index: p.ReportedIndex + 1}
		for _, r := range p.Replicas {
			if r.Role == metadata.Voter {
				s.Voters = append(s.Voters, r.ID)
			} else {
				s.Learners = append(s.Learners, r.ID)
			}
		}
		tc.mustApply(metadata.Command{
			ReportMembership: &metadata.ReportMembership{RaftGroups: []metadata.MembershipReport{s}},
		})
	}
}

// runUntilStable applies supervisor commands until none remain, and returns the number of new
// replicas.
func (tc *testCluster) runUntilStable() (placed int) {
	tc.t.Helper()
	s := New(Limits{Moves: 6, PerNode: 2, Bytes: 1 << 30, LeaderChanges: 3})
	for round := 0; ; round++ {
		if round > 5_000 {
			tc.t.Fatalf("not converged after %d rounds: %+v", round, tc.plan())
		}

		before := tc.image().NextReplica
		out := s.RunRound(Input{Image: tc.image(), Usable: tc.usable, Seconds: 1})
		for _, c := range out.Commands {
			tc.mustApply(c)
		}

		running := countMoves(tc.image())
		if running.moves > 6 {
			tc.t.Fatalf("got %d concurrent moves, want at most 6", running.moves)
		}
		if running.perNode > 2 {
			tc.t.Fatalf("got %d concurrent moves to one node, want at most 2", running.perNode)
		}

		placed += int(tc.image().NextReplica - before)
		tc.completeMoves()
		if len(out.Commands) == 0 {
			return placed
		}
	}
}

type moveCounts struct{ moves, perNode int }

// countMoves counts the moves subject to Limits. Restores have a separate per-node count.
func countMoves(i *metadata.Image) (u moveCounts) {
	type kind struct {
		to       metadata.NodeID
		restores bool
	}
	to := map[kind]int{}
	for p := range allPartitions(i) {
		restores := slices.ContainsFunc(p.Leaving, i.IsReplicaLost)
		if p.IsReconfiguring() && !restores {
			u.moves++
		}
		for _, r := range p.Replicas {
			if r.Pending {
				k := kind{r.Node, restores}
				to[k]++
				u.perNode = max(u.perNode, to[k])
			}
		}
	}
	return u
}

// loadByNode counts the replicas and preferred leaders on each eligible, usable node.
func (tc *testCluster) loadByNode() (replicas, leaders map[metadata.NodeID]int) {
	replicas, leaders = map[metadata.NodeID]int{}, map[metadata.NodeID]int{}
	for id, n := range tc.image().Nodes {
		if n.AcceptsReplicas() && tc.usable(id) {
			replicas[id], leaders[id] = 0, 0
		}
	}
	for p := range allPartitions(tc.image()) {
		for i, r := range p.Replicas {
			if _, counts := replicas[r.Node]; !counts {
				continue
			}
			replicas[r.Node]++
			if i == 0 {
				leaders[r.Node]++
			}
		}
	}
	return replicas, leaders
}

func imbalance(counts map[metadata.NodeID]int) int {
	lowest, highest := 1<<30, 0
	for _, n := range counts {
		lowest, highest = min(lowest, n), max(highest, n)
	}
	return highest - lowest
}

// minMovesToBalance returns the minimum moves needed for the counts to differ by at most one.
func minMovesToBalance(counts map[metadata.NodeID]int) int {
	total, n := 0, len(counts)
	var sorted []int
	for _, c := range counts {
		total += c
		sorted = append(sorted, c)
	}
	slices.Sort(sorted)
	slices.Reverse(sorted)

	moves := 0
	for i, c := range sorted {
		fair := total / n
		if i < total%n {
			fair++
		}
		moves += max(0, c-fair)
	}
	return moves
}

func TestPlanBalancesLeadersWithoutCopying(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 0)...)
	all := []metadata.NodeID{1, 2, 3}
	h.createTopic("t", all, all, all, all, all, all, all, all, all)

	placed := h.runUntilStable()

	if placed != 0 {
		t.Fatalf("moved %d replicas to change leaders, want 0", placed)
	}
	replicas, leaders := h.loadByNode()
	if got := fmt.Sprint(replicas); got != "map[1:9 2:9 3:9]" {
		t.Fatalf("got replicas by node %q, want %q", got, "map[1:9 2:9 3:9]")
	}
	if got := fmt.Sprint(leaders); got != "map[1:3 2:3 3:3]" {
		t.Fatalf("got leaders by node %q, want %q", got, "map[1:3 2:3 3:3]")
	}
}

func TestPlanMinimizesMovesToNewNode(t *testing.T) {
	longtest.Require(t)
	h := newTestCluster(t, testNodes(4, 0)...)
	for i := range 10 {
		h.placeTopic(fmt.Sprint("t", i), 100, 3)
	}
	if moves := h.plan(); len(moves) > 0 {
		t.Fatalf("got %d moves after initial placement, want 0; first: %+v", len(moves), moves[0])
	}

	h.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 5, Incarnation: 5}}})
	replicas, _ := h.loadByNode()
	lowest := minMovesToBalance(replicas)
	placed := h.runUntilStable()

	if placed != lowest {
		t.Fatalf("moved %d replicas, want %d", placed, lowest)
	}
	h.checkTotalsBalanced()
}

func TestDrainRemovesNode(t *testing.T) {
	h := newTestCluster(t, testNodes(5, 0)...)
	h.placeTopic("t", 50, 2)
	replicas, _ := h.loadByNode()
	drained := replicas[2]

	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 2}})
	placed := h.runUntilStable()

	if placed != drained {
		t.Fatalf("created %d replicas, want %d", placed, drained)
	}
	h.checkRemoved(2)
	h.checkTotalsBalanced()

	voters := 0
	for _, r := range h.image().Meta.Replicas {
		if r.Role == metadata.Voter {
			voters++
		}
	}
	if voters != 3 {
		t.Fatalf("got %d metadata voters, want 3", voters)
	}
}

func (tc *testCluster) checkRemoved(id metadata.NodeID) {
	tc.t.Helper()
	if n := tc.image().Nodes[id]; n != nil {
		tc.t.Fatalf("node %d is still registered in state %s, want it removed", id, n.State)
	}
}

func TestDrainFailedNode(t *testing.T) {
	h := newTestCluster(t, testNodes(4, 0)...)
	h.placeTopic("t", 12, 3)

	h.down[1] = true
	if moves := h.plan(); len(moves) > 0 {
		t.Fatalf("downtime alone caused a move: %+v", moves[0])
	}

	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 1}})
	h.runUntilStable()

	h.checkRemoved(1)
	replicas, _ := h.loadByNode()
	if got := fmt.Sprint(replicas); got != "map[2:12 3:12 4:12]" {
		t.Fatalf("got replicas by node %q, want %q", got, "map[2:12 3:12 4:12]")
	}
}

func TestLostDiskIsRebuilt(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 0)...)
	h.placeTopic("t", 6, 3)

	h.mustApply(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 3}})
	if moves := h.plan(); len(moves) > 0 {
		t.Fatalf("moved before the node is back: %+v", moves[0])
	}

	h.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 3, Incarnation: 33}}})
	placed := h.runUntilStable()

	if placed != 6 {
		t.Fatalf("created %d replicas, want 6", placed)
	}
	for p := range allPartitions(h.image()) {
		if slices.ContainsFunc(p.Members(), h.image().IsReplicaLost) {
			t.Fatalf("t-%d: got members %+v, want none lost", p.Index, p.Members())
		}
	}
}

func TestRecoveredNodeIsRebalanced(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 0)...)
	h.down[3] = true
	h.placeTopic("t", 9, 2)

	h.down[3] = false
	h.runUntilStable()

	h.checkTotalsBalanced()
}

// The guarantees of computePlan hold for random clusters and node changes.
func TestPlanInvariants(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		h := &testCluster{t: t}
		racks := rapid.SampledFrom([]int{0, 0, 2, 3}).Draw(t, "racks")
		h.bootstrap(testNodes(rapid.IntRange(1, 7).Draw(t, "nodes"), racks))
		h.createRandomTopics(t)
		applyRandomNodeChanges(t, h)
		replicas, _ := h.loadByNode()
		lowest := h.countMisplaced()
		if len(rackSizes(h.image())) == 1 {
			lowest = max(lowest, minMovesToBalance(replicas))
		}

		placed := h.runUntilStable()

		if moves := h.plan(); len(moves) > 0 {
			t.Fatalf("moves planned after convergence: %+v", moves)
		}
		if placed < lowest {
			t.Fatalf("created %d replicas, want at least %d", placed, lowest)
		}
		h.checkInvariants(t, racks)
	})
}

// createRandomTopics creates topics with random placement.
func (tc *testCluster) createRandomTopics(t *rapid.T) {
	n := len(tc.image().Nodes)
	for i := range rapid.IntRange(0, 4).Draw(t, "topics") {
		replicas := rapid.IntRange(1, min(n, 4)).Draw(t, "replicas")
		var placement [][]metadata.NodeID
		for range rapid.IntRange(1, 12).Draw(t, "partitions") {
			all := rapid.Permutation(slices.Sorted(maps.Keys(tc.image().Nodes))).Draw(t, "order")
			placement = append(placement, all[:replicas])
		}
		tc.mustApply(metadata.Command{CreateTopic: &metadata.CreateTopic{
			Name:      fmt.Sprint("t", i),
			ID:        metadata.TopicID{byte(i + 1), 1},
			Internal:  rapid.Bool().Draw(t, "internal"),
			Placement: placement,
		}})
	}
}

// applyRandomNodeChanges randomly adds nodes, drains nodes and replaces disks.
func applyRandomNodeChanges(t *rapid.T, h *testCluster) {
	next := metadata.NodeID(len(h.image().Nodes) + 1)
	for i := range rapid.IntRange(0, 3).Draw(t, "troubles") {
		node := metadata.NodeID(rapid.Int32Range(1, int32(next-1)).Draw(t, "node"))
		switch rapid.IntRange(0, 2).Draw(t, "trouble") {
		case 0:
			h.applyCommand(metadata.Command{
				RegisterNode: &metadata.RegisterNode{
					Node: metadata.Node{ID: next, Incarnation: uint64(next), Rack: fmt.Sprint("rack", next%2)},
				},
			})
			next++

		case 1:
			h.applyCommand(metadata.Command{DrainNode: &metadata.DrainNode{Node: node}})

		case 2:
			result := h.applyCommand(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: node}})
			if result.Err == nil {
				// A lost incarnation cannot be reused.
				disk := uint64(1000*(i+1)) + uint64(node)
				replacement := metadata.Node{ID: node, Incarnation: disk, Rack: h.image().Nodes[node].Rack}
				h.applyCommand(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: replacement}})
			}
		}
		h.completeMoves()
	}
}

// countMisplaced counts the replicas that are lost or on ineligible nodes.
func (tc *testCluster) countMisplaced() (n int) {
	for p := range allPartitions(tc.image()) {
		for _, r := range p.Replicas {
			if n := tc.image().Nodes[r.Node]; n.State == metadata.Replacing {
				continue // awaiting node replacement
			}
			if tc.image().IsReplicaLost(r) || !tc.image().Nodes[r.Node].AcceptsReplicas() {
				n++
			}
		}
	}
	return n
}

// checkInvariants verifies that a stable cluster is repaired, spread over racks and balanced.
func (tc *testCluster) checkInvariants(t *rapid.T, racks int) {
	image := tc.image()
	for p := range allPartitions(image) {
		in := map[string]bool{}
		if slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool {
			return image.Nodes[r.Node].State == metadata.Replacing
		}) {
			continue // awaiting node replacement
		}

		for _, r := range p.Replicas {
			if image.IsReplicaLost(r) {
				t.Fatalf("lost replica %+v was not replaced", r)
			}
			if !image.Nodes[r.Node].AcceptsReplicas() {
				t.Fatalf("replica %+v was not moved from its ineligible node", r)
			}
			in[image.Nodes[r.Node].Rack] = true
		}

		all := map[string]bool{}
		for _, n := range image.Nodes {
			if n.AcceptsReplicas() {
				all[n.Rack] = true
			}
		}
		if len(in) < min(len(all), len(p.Replicas)) {
			t.Fatalf("%s-%d is in %d racks of %d with %d replicas",
				p.Topic, p.Index, len(in), len(all), len(p.Replicas))
		}
	}

	replicas, leaders := tc.loadByNode()
	if racks == 0 && len(rackSizes(image)) == 1 {
		tc.checkEven("replicas", replicas)
	}
	if isFullyReplicated(tc) {
		tc.checkEven("leaders", leaders)
	}
	for id, n := range image.Nodes {
		if n.State == metadata.Draining && len(replicas) > 0 {
			t.Fatalf("node %d is still being drained", id)
		}
	}
}

func rackSizes(i *metadata.Image) map[string]int {
	sizes := map[string]int{}
	for _, n := range i.Nodes {
		sizes[n.Rack]++
	}
	return sizes
}

// isFullyReplicated reports whether every partition is on every node, so that the leaders can be
// chosen freely.
func isFullyReplicated(h *testCluster) bool {
	for p := range allPartitions(h.image()) {
		if len(p.Replicas) < len(h.image().Nodes) {
			return false
		}
	}
	return true
}

// A temporary node outage must not change any assignment.
func TestNoFlapping(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		h := &testCluster{t: t}
		h.bootstrap(testNodes(rapid.IntRange(2, 6).Draw(t, "nodes"), rapid.IntRange(0, 3).Draw(t, "racks")))
		h.createRandomTopics(t)
		h.runUntilStable()
		at := h.image()

		for range 3 {
			n := rapid.Int32Range(1, int32(len(at.Nodes))).Draw(t, "node")
			h.down[metadata.NodeID(n)] = true
			h.runUntilStable()
			h.down[metadata.NodeID(n)] = false
			h.runUntilStable()
		}

		if before := at.Topics; len(before) > 0 && fmt.Sprint(assignments(at)) != fmt.Sprint(assignments(h.image())) {
			t.Fatalf("assignments changed from %v to %v", assignments(at), assignments(h.image()))
		}
	})
}

func assignments(i *metadata.Image) (all [][]storage.ReplicaID) {
	for p := range allPartitions(i) {
		var ids []storage.ReplicaID
		for _, r := range p.Replicas {
			ids = append(ids, r.ID)
		}
		all = append(all, ids)
	}
	return all
}
