package chaos

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/hosts"
)

func TestFaultLinksAndQuorumLoss(t *testing.T) {
	up := func(int) bool { return true }
	for _, test := range []struct {
		fault   Fault
		clients bool // clients cannot reach node 1
		cut     []int
	}{
		{Fault{Kind: "kill", Nodes: []int{1}}, false, nil},
		{Fault{Kind: "isolate", Nodes: []int{1}}, true, []int{1}},
		{Fault{Kind: "power", Nodes: []int{1, 2}}, true, []int{1, 2, 3}},
		{Fault{Kind: "split", Nodes: []int{1}}, false, []int{1}},
		{Fault{Kind: "flap", Nodes: []int{1}}, false, []int{1}},
		{Fault{Kind: "split-all", Nodes: []int{1, 2, 3}}, false, []int{1, 2, 3}},
		{Fault{Kind: "partial", Nodes: []int{1, 2}}, false, nil},
		{Fault{Kind: "drop-inbound", Nodes: []int{1}}, false, []int{1}},
		{Fault{Kind: "drop-outbound", Nodes: []int{1}}, false, []int{1}},
		{Fault{Kind: "lossy", Nodes: []int{1}, Strength: 1}, false, nil},
	} {
		links := test.fault.links(3)
		if got := nodesWithoutQuorum(3, 2, up, links); !slices.Equal(got, test.cut) {
			t.Errorf("%s: got nodes without quorum %v, want %v", test.fault, got, test.cut)
		}
		if got := links[hosts.Path{From: hosts.Clients, To: 1}].Cut; got != test.clients {
			t.Errorf("%s: clients are cut off: %t, want %t", test.fault, got, test.clients)
		}
	}
	inbound := Fault{Kind: "drop-inbound", Nodes: []int{1}}.links(3)
	if !inbound[hosts.Path{From: 2, To: 1}].Cut || inbound[hosts.Path{From: 1, To: 2}].Cut {
		t.Error("drop-inbound must block only inbound traffic")
	}
	two := func(n int) bool { return n != 3 }
	if got := nodesWithoutQuorum(3, 2, two, nil); !slices.Equal(got, []int{3}) {
		t.Errorf("node 3 down: got nodes without quorum %v, want [3]", got)
	}
	if got := nodesWithoutQuorum(3, 2, func(n int) bool { return n == 1 }, nil); !slices.Equal(got, []int{1, 2, 3}) {
		t.Errorf("nodes 2 and 3 down: got nodes without quorum %v, want [1 2 3]", got)
	}
	both := mergeLinks(Fault{Kind: "lossy", Nodes: []int{1}, Strength: 1}.links(3), inbound)
	if l := both[hosts.Path{From: 2, To: 1}]; !l.Cut || l.Loss != maxPacketLoss {
		t.Errorf("got merged link %+v, want blocked with maximum loss", l)
	}
}

func TestMergedLinksHaveLowestRate(t *testing.T) {
	links := mergeLinks(
		Fault{Kind: "low-bandwidth", Nodes: []int{1}, Strength: 1}.links(3),
		Fault{Kind: "low-bandwidth", Nodes: []int{2}, Strength: 0}.links(3),
		Fault{Kind: "slow-net", Nodes: []int{3}, Strength: 1}.links(3))

	for path, want := range map[hosts.Path]hosts.Rate{
		{From: 1, To: 2}:             minRate,
		{From: 3, To: 2}:             maxRate,
		{From: hosts.Clients, To: 3}: 0,
	} {
		if got := links[path].Rate; got != want {
			t.Errorf("path %v has a rate of %d bit/s, want %d", path, got, want)
		}
	}
}
