package supervisor

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// convergeMetadataVoters applies planMeta until it returns no change.
func (tc *testCluster) convergeMetadataVoters() {
	tc.t.Helper()
	for round := 0; ; round++ {
		tc.completeMoves()
		m, ok := planMeta(tc.image(), tc.usable, nil)
		if !ok {
			return
		}
		if round > 20 {
			tc.t.Fatalf("metadata voters did not converge: %+v", m)
		}
		tc.mustApply(m.command())
	}
}

func (tc *testCluster) isMetadataVoter(n metadata.NodeID) bool {
	return slices.ContainsFunc(tc.image().Meta.Replicas, func(r metadata.Replica) bool {
		return r.Node == n && r.Role == metadata.Voter
	})
}

func (tc *testCluster) checkVoterReplaced(old, replacement metadata.NodeID) {
	tc.t.Helper()
	voters := tc.image().Meta.VoterNodes()
	if tc.isMetadataVoter(old) {
		tc.t.Fatalf("got metadata voters %v, want them without node %d", voters, old)
	}
	if !tc.isMetadataVoter(replacement) {
		tc.t.Fatalf("got metadata voters %v, want them to include node %d", voters, replacement)
	}
}

// The planner never reverts an accepted AddVoter or RemoveVoter, for random clusters and node
// changes.
func TestChosenVotersStay(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		h := &testCluster{t: t}
		h.bootstrap(testNodes(rapid.IntRange(1, 7).Draw(t, "nodes"), rapid.IntRange(0, 3).Draw(t, "racks")))
		if rapid.Bool().Draw(t, "calm") {
			h.convergeMetadataVoters()
		}
		applyRandomNodeChanges(t, h)
		ids := slices.Sorted(maps.Keys(h.image().Nodes))
		for _, id := range ids {
			h.down[id] = rapid.IntRange(0, 4).Draw(t, "down") == 0
		}

		for range rapid.IntRange(1, 3).Draw(t, "choices") {
			h.checkVoterChange(t, rapid.SampledFrom(ids).Draw(t, "node"), rapid.Bool().Draw(t, "add"))
		}
	})
}

// checkVoterChange adds or removes a voter and verifies that an accepted change persists.
func (tc *testCluster) checkVoterChange(t *rapid.T, id metadata.NodeID, add bool) {
	change := RemoveVoter
	if add {
		change = AddVoter
	}
	c, err := change(tc.image(), tc.usable, id)
	if err != nil {
		return
	}

	tc.mustApply(metadata.Command{AlterReplicas: &c})
	tc.convergeMetadataVoters()
	if tc.isMetadataVoter(id) != add {
		t.Fatalf("voter change for node %d (add = %v) was reverted: %+v", id, add, tc.image().Meta.Replicas)
	}
}

func TestRemoveVoterPromotesReplacement(t *testing.T) {
	h := newTestCluster(t, testNodes(6, 0)...)
	h.convergeMetadataVoters()

	for _, choice := range []struct {
		remove, instead metadata.NodeID
	}{{remove: 1, instead: 6}, {remove: 6, instead: 1}} {
		c, err := RemoveVoter(h.image(), h.usable, choice.remove)
		if err != nil {
			t.Fatalf("remove voter %d: %v", choice.remove, err)
		}
		h.mustApply(metadata.Command{AlterReplicas: &c})
		h.convergeMetadataVoters()

		h.checkVoterReplaced(choice.remove, choice.instead)
	}
}

// The operator can choose the replacement for a draining voter.
func TestAddVoterReplacesDrainingNode(t *testing.T) {
	h := newTestCluster(t, testNodes(5, 0)...)
	h.completeMoves()
	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 2}})

	if _, err := AddVoter(h.image(), h.usable, 2); err == nil {
		t.Fatal("AddVoter accepted a draining node")
	}

	c, err := AddVoter(h.image(), h.usable, 5)
	if err != nil {
		t.Fatalf("add voter 5: %v", err)
	}
	h.mustApply(metadata.Command{AlterReplicas: &c})
	h.convergeMetadataVoters()

	h.checkVoterReplaced(2, 5)
}

func TestDecommissionRequiresLiveMetadataMajority(t *testing.T) {
	for _, tc := range []struct {
		name         string
		nodes        int
		down         []metadata.NodeID
		remove       metadata.NodeID
		wantRejected bool
	}{
		{name: "all nodes are up", nodes: 3, remove: 2},
		{name: "no node would remain", nodes: 1, remove: 1, wantRejected: true},
		{name: "another voter is down", nodes: 3, down: []metadata.NodeID{3}, remove: 2, wantRejected: true},
		{name: "the node itself is down", nodes: 3, down: []metadata.NodeID{3}, remove: 3},
		{name: "a learner takes over", nodes: 4, down: []metadata.NodeID{3}, remove: 2},
		{name: "the learner is down too", nodes: 4, down: []metadata.NodeID{3, 4}, remove: 2, wantRejected: true},
		{name: "one of two dead nodes", nodes: 5, down: []metadata.NodeID{1, 2}, remove: 1},
		{name: "five voters shrink to three", nodes: 5, down: []metadata.NodeID{1, 2}, remove: 5, wantRejected: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h := newTestCluster(t, testNodes(tc.nodes, 0)...)
			h.convergeMetadataVoters()
			isLive := func(id metadata.NodeID) bool { return !slices.Contains(tc.down, id) }

			err := CheckDecommission(h.image(), isLive, tc.remove)

			if rejected := err != nil; rejected != tc.wantRejected {
				t.Errorf("got error %v, want a rejection: %t", err, tc.wantRejected)
			}
		})
	}
}

func TestDecommissionRetainsProtectiveSettings(t *testing.T) {
	const retention, authorizer = "log.retention.ms", "authorizer.class.name"
	for name, tc := range map[string]struct {
		setting      string
		values       [4]string // of nodes 1 to 4
		remove       metadata.NodeID
		wantRejected bool
	}{
		"only node with the longest retention": {retention, [4]string{"-1", "9", "9", "9"}, 1, true},
		"only node with the authorizer":        {authorizer, [4]string{"standard", "", "", ""}, 1, true},
		"another node has the value":           {retention, [4]string{"-1", "-1", "9", "9"}, 1, false},
		"node with a shorter retention":        {retention, [4]string{"1", "9", "9", "9"}, 1, false},
		"new node that matches no member":      {retention, [4]string{"9", "9", "9", "-1"}, 4, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestCluster(t, testNodes(3, 0)...)
			for at, value := range tc.values {
				n := testNodes(4, 0)[at]
				n.Settings = map[string]string{tc.setting: value}
				h.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: n}})
			}

			err := CheckDecommission(h.image(), func(metadata.NodeID) bool { return true }, tc.remove)

			if rejected := err != nil; rejected != tc.wantRejected {
				t.Errorf("got error %v, want a rejection: %t", err, tc.wantRejected)
			}
		})
	}
}

// setRacks registers node i+1 again, in the rack named by the character racks[i].
func (tc *testCluster) setRacks(racks string) {
	for i, rack := range racks {
		n := *tc.image().Nodes[metadata.NodeID(i+1)]
		n.Rack = string(rack)
		tc.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: n}})
	}
}

func TestMetadataVotersSpreadOverRacks(t *testing.T) {
	type ids = []metadata.NodeID
	h := newTestCluster(t, testNodes(9, 0)...)
	h.convergeMetadataVoters()

	for _, step := range []struct {
		name, racks string
		down, want  ids
	}{
		{name: "the third rack is down", racks: "aaabbbccc", down: ids{7, 8, 9}, want: ids{1, 2, 3, 4, 5}},
		{name: "the third rack is up", racks: "aaabbbccc", want: ids{1, 2, 4, 5, 7}},
		{name: "a rack fails", racks: "aaabbbccc", down: ids{1, 2, 3}, want: ids{1, 2, 4, 5, 7}},
		{name: "a voter changes racks", racks: "aaabbbacc", down: ids{1}, want: ids{2, 4, 5, 7, 8}},
	} {
		h.setRacks(step.racks)
		for id := range h.image().Nodes {
			h.down[id] = slices.Contains(step.down, id)
		}
		h.convergeMetadataVoters()

		if got := slices.Sorted(slices.Values(h.image().Meta.VoterNodes())); !slices.Equal(got, step.want) {
			t.Fatalf("%s: voters are %v, want %v", step.name, got, step.want)
		}
	}
}

func TestRemoveVoterPreservesRackSpread(t *testing.T) {
	h := newTestCluster(t, testNodes(7, 0)...)
	h.setRacks("aaabbbc")
	h.convergeMetadataVoters()

	_, err := RemoveVoter(h.image(), h.usable, 7)
	if want := `rack "c"`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("removing the only voter of a rack: got error %v, want it to name %s", err, want)
	}

	if _, err := RemoveVoter(h.image(), h.usable, 1); err != nil {
		t.Errorf("removing a voter with a replacement in its rack: %v", err)
	}
}
