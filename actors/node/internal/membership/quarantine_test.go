package membership

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

func TestQuarantineBlocker(t *testing.T) {
	record := storage.Node{NodeID: 3, Incarnation: 7, BootstrapMembers: map[storage.NodeID]uint64{1: 1, 2: 2, 3: 7}}
	three := map[metadata.NodeID]transport.Address{1: {}, 2: {}, 3: {}}
	for _, c := range []struct {
		name  string
		id    metadata.NodeID
		peers map[metadata.NodeID]transport.Address
		join  []string
		u     storage.UnreadableError
		want  string
	}{
		{"initial member", 3, three, nil, storage.UnreadableError{HasNode: true, Node: record}, ""},
		{"a node that joined", 3, nil, []string{"a:1"}, storage.UnreadableError{HasNode: true, Node: record}, ""},
		{"unknown owner", 3, three, nil, storage.UnreadableError{}, "owner is unknown"},
		{"owned by another node", 2, three, nil, storage.UnreadableError{HasNode: true, Node: record},
			"belongs to node 3"},
		{"single node", 3, nil, nil, storage.UnreadableError{HasNode: true, Node: record}, "no other node"},
		{"single node with a peer list", 3, map[metadata.NodeID]transport.Address{3: {}}, nil,
			storage.UnreadableError{HasNode: true, Node: record}, "no other node"},
	} {
		nodeCtx := nodectx.New(nodectx.Options{ID: c.id, Runtime: actors.Goroutines{}, Peers: c.peers})
		if reason := quarantineBlocker(nodeCtx, c.join, &c.u); (reason == "") != (c.want == "") ||
			!strings.Contains(reason, c.want) {
			t.Errorf("%s: %q, want %q", c.name, reason, c.want)
		}
	}
}

func TestRetiredNodeRecord(t *testing.T) {
	peers := map[storage.NodeID]storage.Run{1: {Number: 4}}
	member := storage.Node{
		NodeID:           3,
		Incarnation:      7,
		BootstrapMembers: map[storage.NodeID]uint64{3: 7},
		Run:              storage.Run{Number: 9},
		Peers:            peers,
		ClusterID:        "c",
	}
	once := retiredNodeRecord(member, 8)
	if once.Incarnation != 8 || once.RetiredIncarnation != 7 || once.BootstrapMembers != nil || once.Run.Number != 0 ||
		once.Peers[1].Number != 4 || once.ClusterID != "" {
		t.Errorf("unexpected record after retiring a member's disk: %+v", once)
	}
	if twice := retiredNodeRecord(once, 9); twice.Incarnation != 9 || twice.RetiredIncarnation != 7 {
		t.Errorf("unexpected record after retiring again before admission: %+v", twice)
	}
	once.BootstrapMembers = member.BootstrapMembers
	if later := retiredNodeRecord(once, 9); later.RetiredIncarnation != 8 {
		t.Errorf("unexpected record after retiring again after admission: %+v", later)
	}
}

// The test checks which disks are needed for various ISRs, with five nodes and partitions of three
// replicas or one.
func TestPartitionsNeedingNode(t *testing.T) {
	i := imageOf(t, [][]metadata.NodeID{{1, 2, 3}, {3, 4, 5}, {5}})
	t0, t1, t2 := i.Topics["t"].Partitions[0], i.Topics["t"].Partitions[1], i.Topics["t"].Partitions[2]
	expendableRaftGroups := func(without metadata.NodeID,
		inSync map[*metadata.Partition][]metadata.NodeID) (all []storage.RaftGroupID) {
		for _, p := range []*metadata.Partition{i.Meta, t0, t1, t2} {
			if clusterhealth.HasQuorumWithout([][]metadata.NodeID{clusterhealth.VoterNodes(p)}, inSync[p], without) {
				all = append(all, p.RaftGroup)
			}
		}
		return all
	}
	type in = map[*metadata.Partition][]metadata.NodeID
	for _, c := range []struct {
		name   string
		node   metadata.NodeID
		inSync in
		needed []string
	}{
		{"all peers in sync", 1, in{i.Meta: {2, 3, 4, 5}, t0: {2, 3}, t1: {3, 4, 5}, t2: {5}}, nil},
		{"two lost disks leave a partition leaderless", 2, in{i.Meta: {1, 4, 5}, t1: {4, 5}, t2: {5}}, []string{"t-0"}},
		{"stale ISR includes the node", 2, in{i.Meta: {1, 2, 3, 4, 5}, t0: {1, 2}, t1: {3, 4, 5}, t2: {5}},
			[]string{"t-0"}},
		{"only replica", 5, in{i.Meta: {1, 2, 3, 4}, t0: {1, 2, 3}, t1: {3, 4}}, []string{"t-2"}},
		{"metadata Raft group has no quorum", 1, in{t0: {2, 3}, t1: {3, 4, 5}, t2: {5}}, []string{"__meta"}},
	} {
		if got := partitionsNeedingNode(i, c.node, expendableRaftGroups(c.node, c.inSync)); !slices.Equal(got,
			c.needed) {
			t.Errorf("%s: %v, want %v", c.name, got, c.needed)
		}
	}
}

// imageOf returns an image with five nodes and one topic with the given placement.
func imageOf(t *testing.T, placement [][]metadata.NodeID) *metadata.Image {
	t.Helper()
	m := metadata.NewMachine()
	apply := func(c metadata.Command) {
		t.Helper()
		data, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		r, err := m.Apply(m.Image().Index+1, 1, data)
		if err != nil || r.(metadata.Result).Err != nil {
			t.Fatal(err, r)
		}
	}
	initialMembers := map[metadata.NodeID]uint64{}
	for n := range metadata.NodeID(5) {
		initialMembers[n+1] = uint64(n) + 1
	}
	apply(metadata.Command{FormCluster: &metadata.FormCluster{ClusterID: "c", InitialNodes: initialMembers}})
	for n, incarnation := range initialMembers {
		apply(metadata.Command{
			RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: n, Incarnation: incarnation}},
		})
	}
	apply(metadata.Command{
		CreateTopic: &metadata.CreateTopic{Name: "t", ID: metadata.TopicID{1}, Placement: placement[:1]},
	})
	for n := 1; n < len(placement); n++ { // The partitions of one command must have equal replica counts.
		apply(metadata.Command{
			CreatePartitions: &metadata.CreatePartitions{ID: metadata.TopicID{1}, From: n, Placement: placement[n : n+1]},
		})
	}
	return m.Image()
}

func TestDeletableStores(t *testing.T) {
	all := []storage.QuarantinedStore{{Dir: "1"}, {Dir: "2"}, {Dir: "3", Bytes: 100}}
	for _, c := range []struct {
		all                []storage.QuarantinedStore
		admitted, hasSpace bool
		free               int64
		want               int
	}{
		{all, false, true, 1000, 0}, {all, false, false, 10, 0}, {all, true, true, 200, 2}, {all, true, true, 199, 3},
		{all, true, false, 1000, 3}, {nil, true, false, 10, 0}, {all[2:], true, true, 200, 0},
	} {
		if got := deletableStores(c.all, c.admitted, c.hasSpace, c.free); len(got) != c.want ||
			fmt.Sprint(got) != fmt.Sprint(c.all[:c.want]) {
			t.Errorf("%+v: got deletable %v, want the first %d", c, got, c.want)
		}
	}
}

func TestQuarantinedStoreExpires(t *testing.T) {
	at := time.Unix(1_700_000_000, 0)
	all := []storage.QuarantinedStore{{At: at.AddDate(0, -1, 0)}, {At: at}}
	for age, want := range map[time.Duration]bool{11 * time.Hour: false, 12 * time.Hour: true} {
		if got := isErasureDue(all, at.Add(age), 24*time.Hour); got != want {
			t.Errorf("after %v: erasure due = %t, want %t", age, got, want)
		}
	}
}
