package membership

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

type incarnations = map[metadata.NodeID]uint64

// testHandshake returns the handshake of node n of three before bootstrap. Its incarnation is
// 100+n.
func testHandshake(n metadata.NodeID) handshake {
	return handshake{Node: n, Incarnation: 100 + uint64(n), Peers: "1,2,3"}
}

func bootstrapped(h handshake, f incarnations) handshake { h.BootstrapMembers = f; return h }

func TestDecideBootstrap(t *testing.T) {
	all := incarnations{1: 101, 2: 102, 3: 103}
	newDisk := testHandshake(1)
	newDisk.Incarnation = 777
	otherList, noList := testHandshake(2), testHandshake(2)
	otherList.Peers, noList.Peers = "1,2", ""
	for _, test := range []struct {
		name        string
		self        handshake
		responses   []handshake
		wantMembers incarnations // nil if the node must wait or fail
		wait        []metadata.NodeID
		wantErr     string // substring of the expected error
	}{
		{name: "no responses", self: testHandshake(1), wait: []metadata.NodeID{2, 3}},
		{
			name:      "two of three nodes are not enough",
			self:      testHandshake(1),
			responses: []handshake{testHandshake(2)},
			wait:      []metadata.NodeID{3},
		},
		{
			name:        "all responded",
			self:        testHandshake(1),
			responses:   []handshake{testHandshake(2), testHandshake(3)},
			wantMembers: all,
		},
		{
			name:        "bootstrapped peer lists this disk",
			self:        testHandshake(1),
			responses:   []handshake{bootstrapped(testHandshake(2), all)},
			wantMembers: all,
		},
		{name: "already bootstrapped", self: bootstrapped(testHandshake(1), all), wantMembers: all},
		{
			name:        "already bootstrapped with the same members",
			self:        bootstrapped(testHandshake(1), all),
			responses:   []handshake{bootstrapped(testHandshake(2), all), testHandshake(3)},
			wantMembers: all,
		},
		{name: "replaced disk must not vote", self: newDisk, responses: []handshake{
			bootstrapped(testHandshake(2), all), bootstrapped(testHandshake(3), all),
		},
			wantErr: "different data directory, and this directory is empty"},
		{
			name:      "not an initial member",
			self:      handshake{Node: 4, Incarnation: 104, Peers: "1,2,3"},
			responses: []handshake{bootstrapped(testHandshake(2), all)},
			wantErr:   "different data directory",
		},
		{
			name:      "peer list mismatch",
			self:      testHandshake(1),
			responses: []handshake{otherList, testHandshake(3)},
			wantErr:   "node 1 was started with [1,2,3], node 2 with [1,2]",
		},
		{
			name:      "bootstrapped peer with a different list",
			self:      testHandshake(1),
			responses: []handshake{bootstrapped(otherList, incarnations{1: 101, 2: 102})},
			wantErr:   "[1,2]",
		},
		{
			name:      "peers use join, disk replaced",
			self:      newDisk,
			responses: []handshake{bootstrapped(noList, all)},
			wantErr:   "different data directory",
		},
		{
			name:        "peers use join, original disk",
			self:        testHandshake(1),
			responses:   []handshake{bootstrapped(noList, all)},
			wantMembers: all,
		},
		{
			name:      "peers use join, unknown node",
			self:      handshake{Node: 4, Incarnation: 104, Peers: "2,4"},
			responses: []handshake{bootstrapped(noList, all)},
			wantErr:   "differ",
		},
		{
			name:      "peer bootstrapped alone",
			self:      testHandshake(1),
			responses: []handshake{bootstrapped(noList, incarnations{2: 102})},
			wantErr:   "the peer lists of node 1 and node 2 differ",
		},
		{
			name:      "another cluster on this disk",
			self:      bootstrapped(testHandshake(1), all),
			responses: []handshake{bootstrapped(testHandshake(2), incarnations{1: 101, 2: 999, 3: 103})},
			wantErr:   "belongs to another cluster",
		},
		{
			name:        "peer list changed after bootstrap",
			self:        bootstrapped(otherList, all),
			responses:   []handshake{bootstrapped(testHandshake(1), all)},
			wantMembers: all,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			responses := map[metadata.NodeID]handshake{}
			for _, a := range test.responses {
				responses[a.Node] = a
			}
			d, err := decideBootstrap(test.self, []metadata.NodeID{1, 2, 3}, responses)
			if test.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), test.wantErr) {
					t.Fatalf("got error %v, want substring %q", err, test.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if d.bootstrap != (test.wantMembers != nil) ||
				d.bootstrap && !maps.Equal(d.initialMembers, test.wantMembers) || !slices.Equal(d.missing, test.wait) {
				t.Fatalf("got %+v, want initial members %v, missing %v", d, test.wantMembers, test.wait)
			}
		})
	}
}

// For every start order and set of responses, all nodes bootstrap with the same members.
func TestBootstrapNeverSplitsCluster(t *testing.T) {
	expected := []metadata.NodeID{1, 2, 3}
	var visit func(state map[metadata.NodeID]handshake)
	seen := map[string]bool{}
	visit = func(state map[metadata.NodeID]handshake) {
		key := ""
		var one incarnations
		for _, n := range expected {
			f := state[n].BootstrapMembers
			if f == nil {
				key += "."
				continue
			}
			key += "f"
			if one == nil {
				one = f
			}
			if !maps.Equal(one, f) || len(f) != 3 {
				t.Fatalf("nodes bootstrapped with different members: %v and %v", one, f)
			}
		}
		if seen[key] {
			return
		}
		seen[key] = true
		for _, self := range expected {
			for respondedMask := range 8 { // every subset of responses
				responses := map[metadata.NodeID]handshake{}
				for _, n := range expected {
					if n != self && respondedMask&(1<<(n-1)) != 0 {
						responses[n] = state[n]
					}
				}
				d, err := decideBootstrap(state[self], expected, responses)
				if err != nil {
					t.Fatal(err)
				}
				if d.bootstrap && state[self].BootstrapMembers == nil {
					next := maps.Clone(state)
					next[self] = bootstrapped(state[self], d.initialMembers)
					visit(next)
				}
			}
		}
	}
	visit(map[metadata.NodeID]handshake{1: testHandshake(1), 2: testHandshake(2), 3: testHandshake(3)})
	if !seen["fff"] {
		t.Fatalf("no schedule bootstrapped all nodes: %v", seen)
	}
}

func TestBootstrapLimitsVotersToFive(t *testing.T) {
	all := incarnations{}
	for n := range metadata.NodeID(7) {
		all[n+1] = uint64(n)
	}
	var first storage.Append
	for n := range all {
		a := bootstrapMetaAppend(n, all)
		if a.State.Replica != metadata.MetaReplica(n) || a.State.RaftGroup != metadata.MetaRaftGroup {
			t.Errorf("node %d: unexpected bootstrap state %+v", n, a.State)
		}
		conf := a.Checkpoint.Conf
		if len(conf.Voters) != metadata.MetaVoters(len(all)) || len(conf.Learners) != 2 {
			t.Errorf("node %d: got voters %v and learners %v, want 5 and 2", n, conf.Voters, conf.Learners)
		}
		if first.Checkpoint != nil && !slices.Equal(first.Checkpoint.Conf.Voters, conf.Voters) {
			t.Errorf("initial members disagree on the voters: %v and %v", first.Checkpoint.Conf.Voters, conf.Voters)
		}
		first = a
	}
}

func TestFormatPeerListSortsByID(t *testing.T) {
	a := map[metadata.NodeID]transport.Address{2: {Control: "b:2"}, 1: {Control: "a:1"}, 10: {Control: "c:3"}}
	if got := formatPeerList(a); got != "1@a:1,2@b:2,10@c:3" {
		t.Errorf("canonical form %q", got)
	}
}

func TestBootstrapRequiresNewDisksOnAllNodes(t *testing.T) {
	current, former := map[metadata.NodeID]uint64{1: 10, 2: 20}, map[metadata.NodeID]uint64{1: 11, 2: 21}
	self, peer := handshake{Node: 1, Incarnation: 10, Peers: "p"}, handshake{Node: 2, Incarnation: 20, Peers: "p"}
	retiredPeer := peer
	retiredPeer.Retired = true
	empty := &handshake{Node: 3}
	for _, c := range []struct {
		name      string
		peer      handshake
		a, b      *handshake
		bootstrap bool
		err       error
	}{
		{"all disks are new", peer, empty, &handshake{Node: 4}, true, nil},
		{"one seed is down", peer, empty, nil, false, nil},
		{"seed has a retired disk", peer, empty, &handshake{Node: 4, Retired: true}, false, nil},
		{"peer has a retired disk", retiredPeer, empty, &handshake{Node: 4}, false, nil},
		{"seed has a cluster", peer, nil, &handshake{Node: 4, BootstrapMembers: former}, false, errForeignDisk{1, 4}},
		{"seed has joined this bootstrap", peer, nil, &handshake{Node: 4, BootstrapMembers: current}, true, nil},
		{"peer has completed this bootstrap", bootstrapped(peer, current), nil, nil, true, nil},
	} {
		d, err := decideBootstrapWithSeeds(self, []metadata.NodeID{1, 2},
			map[metadata.NodeID]handshake{2: c.peer}, map[string]*handshake{"a": c.a, "b": c.b})
		if err != c.err || d.bootstrap != c.bootstrap || d.bootstrap && !maps.Equal(d.initialMembers, current) {
			t.Errorf("%s: got %+v and error %v, want bootstrap=%v and error %v", c.name, d, err, c.bootstrap, c.err)
		}
	}
}
