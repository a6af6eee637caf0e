package supervisor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// newRackedImage returns six nodes in racks a, b, c, a, b, c and a two-partition topic on the first
// three.
func newRackedImage() (*metadata.Image, *metadata.Topic) {
	i := &metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{}, Topics: map[string]*metadata.Topic{}}
	for n := range metadata.NodeID(6) {
		i.Nodes[n+1] = &metadata.Node{ID: n + 1, Rack: string(rune('a' + n%3))}
	}
	t := &metadata.Topic{Name: "t"}
	for n := range int32(2) {
		p := &metadata.Partition{Topic: "t", Index: n}
		for at := range metadata.NodeID(3) {
			p.Replicas = append(p.Replicas, metadata.Replica{Node: at + 1})
		}
		t.Partitions = append(t.Partitions, p)
	}
	i.Topics["t"] = t
	return i, t
}

func alwaysUsable(metadata.NodeID) bool { return true }

func TestPlanReadReplicas(t *testing.T) {
	image, topic := newRackedImage()
	places := func(n int) string {
		t.Helper()
		changes, err := planReadReplicas(image, alwaysUsable, topic, n)
		if err != nil {
			t.Fatalf("plan %d read replicas: %v", n, err)
		}
		var all []string
		for _, c := range changes {
			all = append(all, fmt.Sprint(c.Targets))
		}
		return strings.Join(all, " ")
	}

	// Targets are formatted as {node role}, where role 1 is a read replica.
	if got := places(0); got != "" {
		t.Errorf("got changes %s, want none", got)
	}
	if got, want := places(1), "[{1 0} {2 0} {3 0} {4 1}] [{1 0} {2 0} {3 0} {5 1}]"; got != want {
		t.Errorf("count 1: got %s, want %s", got, want)
	}
	const onAllNodes = "[{1 0} {2 0} {3 0} {4 1} {5 1} {6 1}]"
	if got, want := places(3), onAllNodes+" "+onAllNodes; got != want {
		t.Errorf("count 3: got %s, want %s", got, want)
	}

	// Impossible counts are rejected.
	_, err := planReadReplicas(image, alwaysUsable, topic, 4)
	const wantErr = "at most 3 read replicas are possible, requested 4"
	if err == nil || !strings.Contains(err.Error(), wantErr) {
		t.Errorf("count 4: got error %v, want it to contain %q", err, wantErr)
	}
	if _, err := planReadReplicas(image, alwaysUsable, topic, -1); err == nil {
		t.Error("negative count was accepted")
	}

	// Existing read replicas stay. New replicas prefer unused racks and avoid unusable nodes.
	topic.Partitions = topic.Partitions[:1]
	topic.Partitions[0].Replicas = []metadata.Replica{{Node: 1}, {Node: 6, Role: metadata.Reader}}
	if got, want := places(2), "[{1 0} {6 1} {2 1}]"; got != want {
		t.Errorf("count 2: got %s, want %s", got, want)
	}
	changes, err := planReadReplicas(image, func(n metadata.NodeID) bool { return n != 2 }, topic, 2)
	if err != nil {
		t.Fatalf("with node 2 down: %v", err)
	}
	if got, want := fmt.Sprint(changes[0].Targets), "[{1 0} {6 1} {5 1}]"; got != want {
		t.Errorf("with node 2 down: got %s, want %s", got, want)
	}
	if got, want := places(0), "[{1 0}]"; got != want {
		t.Errorf("count 0: got %s, want %s", got, want)
	}
}
