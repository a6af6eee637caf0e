package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
)

// groupDescriber builds the describe response entries, of type G, for one group type.
type groupDescriber[G any] struct {
	// describe runs on the coordinator. It returns an error if the client may not see the
	// description.
	describe func(coord *group.Coordinator, id string) (G, *protocol.Error)
	// errorEntry builds the entry for a group that could not be described.
	errorEntry func(id string, cause *protocol.Error) G
	// allowEmptyID treats an empty ID as an unknown group instead of an invalid ID.
	allowEmptyID bool
}

// describeEachGroup describes each distinct group on its coordinator. It calls done with the
// entries in request order once the described state is committed.
func describeEachGroup[G any](c *Call, ids []string, describer groupDescriber[G], done func([]G)) {
	// A repeated ID costs the client a few bytes, but would repeat an entire description.
	ids = distinct(ids, func(id string) string { return id })
	out := make([]G, len(ids))
	all := &resultCollector{remaining: len(ids) + 1, done: func() { done(out) }}

	for i, id := range ids {
		fail := func(cause *protocol.Error) { all.collect(func() { out[i] = describer.errorEntry(id, cause) }) }
		handle := c.Group(id, authz.Describe)
		if !describer.allowEmptyID {
			handle = handle.requireID()
		}

		handle.Do(func(_ int64, coord *group.Coordinator) {
			g, cause := describer.describe(coord, id)

			// The coordinator applies changes before they commit (ADR 18), so g may describe state
			// that a failover would discard.
			coord.AfterCommit(id, func(err *kerr.Error) {
				switch {
				case err != nil:
					fail(&protocol.Error{Kafka: err})
				case cause != nil:
					fail(cause)
				default:
					all.collect(func() { out[i] = g })
				}
			})
		}, fail)
	}

	all.collect(func() {})
}
