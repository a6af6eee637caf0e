package supervisor

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func topicRequest(id byte, partitions int) Request {
	topic := &metadata.CreateTopic{Name: fmt.Sprint("topic-", id), ID: metadata.TopicID{id, 9}}
	return Request{CreateTopic: topic, Partitions: partitions, ReplicationFactor: 1}
}

func (tc *testCluster) reserve(p *Placer, r Request) *metadata.Command {
	tc.t.Helper()
	c, err := p.Place(tc.image(), tc.usable, r)
	if err != nil {
		tc.t.Fatalf("Place: %v", err)
	}
	return c
}

// expectPlacement reserves a topic with one single-replica partition per expected node.
func (tc *testCluster) expectPlacement(p *Placer, id byte, want ...metadata.NodeID) {
	tc.t.Helper()
	c := tc.reserve(p, topicRequest(id, len(want)))
	if got := slices.Concat(c.CreateTopic.Placement...); !slices.Equal(got, want) {
		tc.t.Fatalf("placement = %v, want %v", got, want)
	}
}

func TestPlacerTracksNodeChanges(t *testing.T) {
	h, p := newTestCluster(t, testNodes(3, 0)...), new(Placer)
	h.expectPlacement(p, 1, 1)
	h.expectPlacement(p, 2, 2)

	// A stopped node is skipped, and is preferred when it returns.
	h.down[3] = true
	h.expectPlacement(p, 3, 1, 2)
	h.down[3] = false
	h.expectPlacement(p, 4, 3, 1, 2)

	// A new node is used immediately.
	h.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: testNodes(4, 0)[3]}})
	h.expectPlacement(p, 5, 4, 3, 1, 2)

	// A draining node is skipped.
	h.mustApply(metadata.Command{DrainNode: &metadata.DrainNode{Node: 1}})
	h.expectPlacement(p, 6, 4, 3, 2, 4)
}

func TestPlacerRetainsNodesOfRecreatedPartition(t *testing.T) {
	h := newTestCluster(t, testNodes(3, 0)...)
	h.createTopic("t", []metadata.NodeID{3, 2})
	r := Request{RecreatePartition: &metadata.RecreatePartition{RaftGroup: h.image().Partition("t", 0).RaftGroup}}
	expectNodes := func(want ...metadata.NodeID) {
		t.Helper()
		if got := h.reserve(new(Placer), r).RecreatePartition.Nodes; !slices.Equal(got, want) {
			t.Errorf("nodes = %v, want %v", got, want)
		}
	}
	expectNodes(3, 2)

	h.mustApply(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 2}})
	h.mustApply(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 3}})
	expectNodes(1)
}

// A reserved replica is counted exactly once at every stage of its command, and not at all after a
// failure.
func TestPlacerCountsReservationOnce(t *testing.T) {
	for _, kind := range []string{"topic", "partitions", "read replicas"} {
		for _, stage := range []string{"reserved", "new image", "duplicate", "committed", "released", "failed"} {
			t.Run(kind+"/"+stage, func(t *testing.T) {
				h, p := newTestCluster(t, testNodes(3, 0)...), new(Placer)
				h.createTopic("t", []metadata.NodeID{1})
				topic, r := h.image().Topics["t"], topicRequest(1, 1)
				switch kind {
				case "partitions":
					r.CreateTopic, r.CreatePartitions = nil, &metadata.CreatePartitions{ID: topic.ID, From: 1}
				case "read replicas":
					r = Request{ReadReplicas: &ReadReplicas{RaftGroup: topic.Partitions[0].RaftGroup, Count: 1}}
				}
				c := h.reserve(p, r)
				h.expectPlacement(p, 2, 3) // an unrelated reservation

				want := []int{1, 1, 1} // replicas on nodes 1 to 3
				switch stage {
				case "new image":
					h.applyCommand(metadata.BarrierCommand())
				case "duplicate":
					h.reserve(p, r)
				case "committed":
					h.mustApply(*c)
				case "released":
					h.mustApply(*c)
					p.Release(c)
				case "failed":
					p.Release(c)
					want[1] = 0
				}

				p.refresh(h.image(), h.usable)
				for i, b := range p.load.nodes {
					if b.replicas != want[i] {
						t.Errorf("node %d has %d replicas, want %d", b.node, b.replicas, want[i])
					}
				}
			})
		}
	}
}

func TestPlacerRejectsInvalidRequests(t *testing.T) {
	h, p := newTestCluster(t, testNodes(3, 0)...), new(Placer)

	for _, test := range []struct {
		name    string
		request Request
		want    *kerr.Error
	}{
		{name: "empty request", request: Request{}, want: kerr.InvalidRequest},
		{name: "no partitions", request: topicRequest(1, 0), want: kerr.InvalidPartitions},
		{name: "above the limit", request: topicRequest(1, MaxPartitionsPerRequest+1), want: kerr.InvalidPartitions},
		{
			name:    "more replicas than nodes",
			request: Request{CreateTopic: &metadata.CreateTopic{}, ReplicationFactor: 4},
			want:    kerr.InvalidReplicationFactor,
		},
		{
			name:    "unknown partition",
			request: Request{ReadReplicas: &ReadReplicas{RaftGroup: 999, Count: 1}},
			want:    kerr.UnknownTopicOrPartition,
		},
	} {
		_, err := p.Place(h.image(), h.usable, test.request)
		if protocol.Code(err) != test.want.Code {
			t.Errorf("%s: got error %v, want %v", test.name, err, test.want)
		}
	}

	// The rejected requests have reserved nothing.
	h.expectPlacement(p, 1, 1, 2, 3)
}

func TestPlacerCountsOnlyChangedPartitions(t *testing.T) {
	h, p := newTestCluster(t, testNodes(3, 0)...), new(Placer)
	create := func(id byte) {
		c := h.reserve(p, topicRequest(id, 3))
		h.mustApply(*c)
		p.Release(c)
	}
	create(1)
	create(2)

	// Another count of the first topic would find that this replica has moved to node 99.
	h.image().Topics["topic-1"].Partitions[0].Replicas[0].Node = 99
	h.mustApply(metadata.Command{DeleteTopic: &metadata.DeleteTopic{ID: h.image().Topics["topic-2"].ID}})
	create(3)
	load := p.counts.loadOf(h.image(), h.usable)

	for _, n := range load.nodes {
		if got, want := n.replicas, 2; got != want {
			t.Errorf("replicas of node %d: got %d, want %d", n.node, got, want)
		}
		if got, want := n.leaders, 2; got != want {
			t.Errorf("leaders of node %d: got %d, want %d", n.node, got, want)
		}
	}
}
