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

type founders = map[metadata.NodeID]uint64

// of3 is what node n of three says before it founded; its disk is 100+n.
func of3(n metadata.NodeID) handshake {
	return handshake{Node: n, Incarnation: 100 + uint64(n), Peers: "1,2,3"}
}

func founded(h handshake, f founders) handshake { h.BootstrapMembers = f; return h }

func TestDecide(t *testing.T) {
	all := founders{1: 101, 2: 102, 3: 103}
	newDisk := of3(1)
	newDisk.Incarnation = 777
	otherList, noList := of3(2), of3(2)
	otherList.Peers, noList.Peers = "1,2", ""
	for _, test := range []struct {
		name     string
		me       handshake
		answers  []handshake
		founders founders // nil: it waits, or
		wait     []metadata.NodeID
		says     string // an error that says so
	}{
		{name: "nobody has answered", me: of3(1), wait: []metadata.NodeID{2, 3}},
		{name: "two of three are no reason to found: the third may be of another mind", me: of3(1), answers: []handshake{of3(2)}, wait: []metadata.NodeID{3}},
		{name: "all have answered", me: of3(1), answers: []handshake{of3(2), of3(3)}, founders: all},
		{name: "one has founded and counts this disk in: the third need not answer", me: of3(1), answers: []handshake{founded(of3(2), all)}, founders: all},
		{name: "this one has founded: it waits for nobody", me: founded(of3(1), all), founders: all},
		{name: "it founded with these", me: founded(of3(1), all), answers: []handshake{founded(of3(2), all), of3(3)}, founders: all},
		{name: "this disk is not the one that founded: it must not vote", me: newDisk, answers: []handshake{founded(of3(2), all), founded(of3(3), all)},
			says: "another data directory than this one, which is empty"},
		{name: "not one of the founders", me: handshake{Node: 4, Incarnation: 104, Peers: "1,2,3"}, answers: []handshake{founded(of3(2), all)}, says: "another data directory"},
		{name: "another list of peers", me: of3(1), answers: []handshake{otherList, of3(3)}, says: "node 1 was started with [1,2,3], node 2 with [1,2]"},
		{name: "another list of peers, of one that founded", me: of3(1), answers: []handshake{founded(otherList, founders{1: 101, 2: 102})}, says: "[1,2]"},
		{name: "the others are started with join by now, and this disk was replaced", me: newDisk, answers: []handshake{founded(noList, all)}, says: "another data directory"},
		{name: "the others are started with join by now, and this disk is the one that founded", me: of3(1), answers: []handshake{founded(noList, all)}, founders: all},
		{name: "a stranger with another list than one that is started with join", me: handshake{Node: 4, Incarnation: 104, Peers: "2,4"}, answers: []handshake{founded(noList, all)}, says: "differ"},
		{name: "one that founded alone", me: of3(1), answers: []handshake{founded(noList, founders{2: 102})}, says: "the peer lists of node 1 and node 2 differ"},
		{name: "another cluster on this disk", me: founded(of3(1), all), answers: []handshake{founded(of3(2), founders{1: 101, 2: 999, 3: 103})}, says: "belongs to another cluster"},
		{name: "the list was changed after the founding: the disk counts", me: founded(otherList, all), answers: []handshake{founded(of3(1), all)}, founders: all},
	} {
		t.Run(test.name, func(t *testing.T) {
			responses := map[metadata.NodeID]handshake{}
			for _, a := range test.answers {
				responses[a.Node] = a
			}
			d, err := decideBootstrap(test.me, []metadata.NodeID{1, 2, 3}, responses)
			if test.says != "" {
				if err == nil || !strings.Contains(err.Error(), test.says) {
					t.Fatalf("error %v, want one that says %q", err, test.says)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if d.bootstrap != (test.founders != nil) || d.bootstrap && !maps.Equal(d.initialMembers, test.founders) || !slices.Equal(d.missing, test.wait) {
				t.Fatalf("decided %+v, want founders %v, wait for %v", d, test.founders, test.wait)
			}
		})
	}
}

// Whoever decides at whatever moment of whatever order of starts, two nodes never found with
// different members.
func TestNobodyFoundsAnotherCluster(t *testing.T) {
	expected := []metadata.NodeID{1, 2, 3}
	var visit func(state map[metadata.NodeID]handshake)
	seen := map[string]bool{}
	visit = func(state map[metadata.NodeID]handshake) {
		key := ""
		var one founders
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
				t.Fatalf("founded with %v and %v", one, f)
			}
		}
		if seen[key] {
			return
		}
		seen[key] = true
		for _, self := range expected {
			for heard := range 8 { // any set of answers may have come in
				responses := map[metadata.NodeID]handshake{}
				for _, n := range expected {
					if n != self && heard&(1<<(n-1)) != 0 {
						responses[n] = state[n]
					}
				}
				d, err := decideBootstrap(state[self], expected, responses)
				if err != nil {
					t.Fatal(err)
				}
				if d.bootstrap && state[self].BootstrapMembers == nil {
					next := maps.Clone(state)
					next[self] = founded(state[self], d.initialMembers)
					visit(next)
				}
			}
		}
	}
	visit(map[metadata.NodeID]handshake{1: of3(1), 2: of3(2), 3: of3(3)})
	if !seen["fff"] {
		t.Fatalf("nobody ever founded everything: %v", seen)
	}
}

func TestFoundersAreVotersUpToFive(t *testing.T) {
	all := founders{}
	for n := range metadata.NodeID(7) {
		all[n+1] = uint64(n)
	}
	var first storage.Append
	for n := range all {
		a := bootstrapMetaAppend(n, all)
		if a.State.Replica != metadata.MetaReplica(n) || a.State.RaftGroup != metadata.MetaRaftGroup {
			t.Errorf("node %d founds %+v", n, a.State)
		}
		conf := a.Checkpoint.Conf
		if len(conf.Voters) != metadata.MetaVoters(len(all)) || len(conf.Learners) != 2 {
			t.Errorf("node %d founds with voters %v and learners %v", n, conf.Voters, conf.Learners)
		}
		if first.Checkpoint != nil && !slices.Equal(first.Checkpoint.Conf.Voters, conf.Voters) {
			t.Errorf("founders disagree: %v and %v", first.Checkpoint.Conf.Voters, conf.Voters)
		}
		first = a
	}
}

func TestPeerListsAreComparedWhateverTheirOrder(t *testing.T) {
	a := map[metadata.NodeID]transport.Address{2: {Control: "b:2"}, 1: {Control: "a:1"}, 10: {Control: "c:3"}}
	if got := formatPeerList(a); got != "1@a:1,2@b:2,10@c:3" {
		t.Errorf("canonical form %q", got)
	}
}
