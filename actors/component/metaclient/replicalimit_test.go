package metaclient

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestReplicaLimitCountsConcurrentProposalsOnce(t *testing.T) {
	m, apply := newBootstrappedMachine(t)
	node := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	node.SetImage(m.Image())
	cl := New(node, 0, 100)
	capacity := cl.replicas.measureLocked(m.Image())
	create := func(id byte, replicas int64) *metadata.Command {
		return &metadata.Command{CreateTopic: &metadata.CreateTopic{
			Name: fmt.Sprint("topic", id), ID: metadata.TopicID{9, id},
			Placement: slices.Repeat([][]metadata.NodeID{{1}}, int(replicas)),
		}}
	}
	fits := func(c *metadata.Command) (ok bool) {
		cl.Propose(*c, 0, func(got Outcome) { ok = got.Code != kerr.PolicyViolation.Code })
		return ok
	}
	check := func(state string) {
		t.Helper()
		if !fits(create(2, 10)) || fits(create(2, 11)) {
			t.Errorf("first topic is %s: want capacity for exactly 10 more replicas", state)
		}
	}
	first := create(1, capacity-cl.replicas.usage.Total()-10)
	release, err := cl.admit(first)
	if err != nil {
		t.Fatal(err)
	}
	check("pending")
	apply(*first)
	node.SetImage(m.Image())
	check("applied")
	release()
	check("complete")
	internal := create(3, 11)
	if internal.CreateTopic.Internal = true; !fits(internal) {
		t.Error("an internal topic was rejected")
	}
}
