package topicadmin

import (
	"errors"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestPendingRepairBlocksOnlyReductions(t *testing.T) {
	c := newFakeCluster(t, 4)
	c.removal = errors.New("last intact copy")

	reassignErr := Reassign(t.Context(), c, Reassignment{Topic: "t", Nodes: []metadata.NodeID{1}, AllowResize: true})
	_, _, resizeErr := Resize{Topic: "t", Voters: 1}.Commit(t.Context(), c)
	moveErr := Reassign(t.Context(), c, Reassignment{Topic: "t", Nodes: []metadata.NodeID{1, 2, 4}})

	for name, err := range map[string]error{"reassignment": reassignErr, "resize": resizeErr} {
		if !errors.Is(err, c.removal) {
			t.Errorf("%s to one replica: got error %v, want %v", name, err, c.removal)
		}
	}
	if moveErr != nil {
		t.Errorf("move to another node: %v", moveErr)
	}
}
