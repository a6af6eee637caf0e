package handler

import (
	"slices"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

func TestSelectReplicaInRack(t *testing.T) {
	racks := map[metadata.NodeID]string{1: "a", 2: "b", 3: "c", 4: "b", 5: "d", 6: "d"}
	image := &metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{}}
	p := &metadata.Partition{}
	for _, n := range []metadata.NodeID{1, 2, 3, 4, 5, 6} {
		image.Nodes[n] = &metadata.Node{ID: n, Rack: racks[n]}
		r := metadata.Replica{ID: storage.ReplicaID(n) * 10, Node: n}
		if n > 3 {
			r.Role = metadata.Reader
		}
		p.Replicas = append(p.Replicas, r)
	}
	for _, test := range []struct {
		name     string
		rack     string
		caughtUp []storage.ReplicaID
		down     []metadata.NodeID
		want     metadata.NodeID // 0 is the leader, node 1
	}{
		{name: "the leader's rack", rack: "a", caughtUp: []storage.ReplicaID{10, 20, 30}},
		{name: "rack without replicas", rack: "z", caughtUp: []storage.ReplicaID{10, 20, 30}},
		{name: "voter in rack", rack: "c", caughtUp: []storage.ReplicaID{10, 20, 30}, want: 3},
		{name: "lagging voter", rack: "c", caughtUp: []storage.ReplicaID{10, 20}},
		{name: "offline voter", rack: "c", caughtUp: []storage.ReplicaID{10, 20, 30}, down: []metadata.NodeID{3}},
		{
			name:     "read-only replica preferred to voter",
			rack:     "b",
			caughtUp: []storage.ReplicaID{10, 20, 30, 40},
			want:     4,
		},
		{
			name:     "voter replaces lagging read-only replica",
			rack:     "b",
			caughtUp: []storage.ReplicaID{10, 20, 30},
			want:     2,
		},
		{
			name:     "voter replaces offline read-only replica",
			rack:     "b",
			caughtUp: []storage.ReplicaID{10, 20, 30, 40},
			down:     []metadata.NodeID{4},
			want:     2,
		},
	} {
		l := localPartition{partition: p, view: &replica.View{Role: replica.Leader, Readers: test.caughtUp}}
		got, ok := selectReplicaInRack(image, l, test.rack, "client", 1, func(n metadata.NodeID) bool {
			return !slices.Contains(test.down, n)
		})
		if got != test.want || ok != (test.want != 0) {
			t.Errorf("%s: node %d (%t), want %d", test.name, got, ok, test.want)
		}
	}

	clients := map[metadata.NodeID]int{}
	l := localPartition{partition: p, view: &replica.View{Role: replica.Leader, Readers: []storage.ReplicaID{50, 60}}}
	for i := range 200 {
		n, _ := selectReplicaInRack(image, l, "d", "client-"+strconv.Itoa(i), 1,
			func(metadata.NodeID) bool { return true })
		clients[n]++
	}
	if clients[5] < 40 || clients[6] < 40 {
		t.Errorf("got client distribution %v, want at least 40 of 200 per read-only replica", clients)
	}
}
