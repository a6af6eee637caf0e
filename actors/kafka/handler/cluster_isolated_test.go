package handler

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestNodeIsolatedWithoutMajority(t *testing.T) {
	o := newFakeCluster(t, 3)
	for _, c := range []struct {
		down []metadata.NodeID
		want bool
	}{{nil, false}, {[]metadata.NodeID{2}, false}, {[]metadata.NodeID{2, 3}, true}} {
		o.down = c.down
		if got := isIsolated(o, o.Image()); got != c.want {
			t.Errorf("nodes %v down: isIsolated = %v, want %v", c.down, got, c.want)
		}
	}
}
