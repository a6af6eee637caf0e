package clustertime

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// readingsOf assigns the clocks to nodes 0, 1 and so on.
func readingsOf(clocks []int64) (all []reading) {
	for i, ms := range clocks {
		all = append(all, reading{metadata.NodeID(i), ms})
	}
	return all
}

func TestMajorityTime(t *testing.T) {
	const wrong = 1 << 50
	for _, c := range []struct {
		name   string
		clocks []int64
		nodes  int
		want   int64
		ok     bool
	}{
		{"one node", []int64{7}, 1, 7, true},
		{"two nodes use the earlier clock", []int64{wrong, 7}, 2, 7, true},
		{"two nodes, one unresponsive", []int64{7}, 2, 0, false},
		{"three nodes", []int64{9, 7, 8}, 3, 8, true},
		{"one clock ahead", []int64{wrong, 7, 8}, 3, 8, true},
		{"one in the past", []int64{-wrong, 7, 8}, 3, 7, true},
		{"one ahead, one unresponsive", []int64{wrong, 7}, 3, 7, true},
		{"only one of three clocks known", []int64{wrong}, 3, 0, false},
		{"two of five clocks ahead", []int64{wrong, 7, wrong, 8, 9}, 5, 9, true},
		{"two of five unresponsive, one is ahead", []int64{wrong, 7, 8}, 5, 8, true},
		{"only two of four clocks known", []int64{7, 8}, 4, 0, false},
	} {
		if got := combine(readingsOf(c.clocks), c.nodes, nil); got.MS != c.want || got.OK != c.ok {
			t.Errorf("%s: %d %v, want %d %v", c.name, got.MS, got.OK, c.want, c.ok)
		}
	}
}

// A timestamp in the log is permanent, and a timestamp far in the past would later expire active
// producers. Writing one therefore needs a majority of agreeing clocks, while deletion does not.
func TestCombine(t *testing.T) {
	const now = int64(1_700_000_000_000)
	long, short := maxMajoritySkew.Milliseconds()+1, maxMajoritySkew.Milliseconds()-1
	for _, c := range []struct {
		name       string
		peerClocks []int64
		nodes      int // number of peers
		want       Time
	}{
		{"alone", nil, 0, Time{now, true, true}},
		{"three synchronized clocks", []int64{now + 1, now - 1}, 2, Time{now, true, true}},
		{"one far in the past", []int64{now - long, now + 1}, 2, Time{now, true, true}},
		{"one far in the past, one unresponsive", []int64{now - long}, 2, Time{now - long, true, false}},
		{"one far ahead, one unresponsive", []int64{now + long}, 2, Time{now, true, false}},
		{"one a little in the past, one unresponsive", []int64{now - short}, 2, Time{now - short, true, true}},
		{"no responses", nil, 2, Time{}},
	} {
		if got := combine(readingsOf(append(c.peerClocks, now)), c.nodes+1, nil); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestCombineWithStoppedNodes(t *testing.T) {
	const now, wrong, clusterSize = 1 << 40, 1 << 50, 8
	type nodes = []metadata.NodeID
	for name, c := range map[string]struct {
		clocks []int64
		voters nodes
		want   Time
	}{
		"metadata quorum":    {[]int64{now, now, now}, nodes{0, 1, 2, 3, 4}, Time{now, true, true}},
		"no metadata quorum": {[]int64{now, now, now}, nodes{1, 2, 3, 4, 5}, Time{}},
		"one of three ahead": {[]int64{wrong, now, now}, nodes{0, 1, 2, 3, 4}, Time{now, true, false}},
		"one of two ahead":   {[]int64{wrong, now}, nodes{0, 1, 2}, Time{now, true, false}},
		"sole voter ahead":   {[]int64{wrong}, nodes{0}, Time{}},
		"voters in the past": {[]int64{1, 1, now, now}, nodes{0, 1, 2}, Time{1, true, false}},
	} {
		meta := &metadata.Partition{}
		for _, id := range c.voters {
			meta.Replicas = append(meta.Replicas, metadata.Replica{Node: id, Role: metadata.Voter})
		}
		if got := combine(readingsOf(c.clocks), clusterSize, meta); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
