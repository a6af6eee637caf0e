package manager

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

func TestRestoreWaitsForLaggingVoter(t *testing.T) {
	for _, c := range []struct {
		name     string
		second   metadata.Replica
		caughtUp []storage.ReplicaID
		wantWait bool
	}{
		{name: "caught up", second: metadata.Replica{ID: 20, Node: 2}, caughtUp: []storage.ReplicaID{10, 20}},
		{name: "lagging", second: metadata.Replica{ID: 20, Node: 2}, caughtUp: []storage.ReplicaID{10}, wantWait: true},
		{name: "lost", second: metadata.Replica{ID: 20, Node: 2, Lost: true}, caughtUp: []storage.ReplicaID{10}},
	} {
		t.Run(c.name, func(t *testing.T) {
			// The node is connected to neither replica, so it does not query their disk space.
			node := nodectx.New(nodectx.Options{ID: 3, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
			node.SetImage(&metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}}})
			p := &metadata.Partition{Replicas: []metadata.Replica{{ID: 10, Node: 1}, c.second}}

			err := New(node, Options{}).checkVotersCaughtUp(t.Context(), p, &replica.View{CaughtUp: c.caughtUp})

			if waits := strings.Contains(fmt.Sprint(err), "node 2 is down or lagging"); waits != c.wantWait {
				t.Errorf("got error %v, want a wait for node 2: %t", err, c.wantWait)
			}
			if errors.As(err, new(permanentError)) {
				t.Errorf("got the permanent error %v, want a retry", err)
			}
		})
	}
}
