package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
)

// describing is how groups of a kind are described: G is what an answer has of one.
type describing[G any] struct {
	// as describes a group on its coordinator's turn, or tells why the client may not see it.
	as func(core *group.Coordinator, id string) (G, *protocol.Error)
	// not is the description of one that there is none of.
	not func(id string, why *protocol.Error) G
}

// describeEach has groups described by their coordinators, each once, and calls done with all of
// them in order. What a description rests on is committed then.
func describeEach[G any](c *Call, ids []string, how describing[G], done func([]G)) {
	ids = distinct(ids, func(id string) string { return id })
	out := make([]G, len(ids))
	all := &several{left: len(ids) + 1, done: func() { done(out) }}
	for i, id := range ids {
		not := func(why *protocol.Error) { all.one(func() { out[i] = how.not(id, why) }) }
		c.Group(id, authz.Describe).Do(func(_ int64, core *group.Coordinator) {
			g, why := how.as(core, id)
			core.AfterCommit(id, func(err *kerr.Error) {
				switch {
				case err != nil:
					not(&protocol.Error{Kafka: err})
				case why != nil:
					not(why)
				default:
					all.one(func() { out[i] = g })
				}
			})
		}, not)
	}
	all.one(func() {})
}

// describeNone answers that no group is described, and why.
func describeNone[G any](ids []string, how describing[G], why *protocol.Error) (out []G) {
	for _, id := range distinct(ids, func(id string) string { return id }) {
		out = append(out, how.not(id, why))
	}
	return out
}
