package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// errOffsetsRestoring rejects access to the offsets of a topic that is being restored. All clients
// retry this code. A response without an offset would make a consumer reset its position.
var errOffsetsRestoring = protocol.Errorf(kerr.CoordinatorLoadInProgress,
	"the topic is being restored: if the restore was interrupted, repeat `troupe backup restore`")

// offsetFetchSyncTimeoutMS limits the wait for current metadata in an OffsetFetch request.
const offsetFetchSyncTimeoutMS = 5000

// checkOffsetCommitTopic returns an error if the client may not commit offsets for the topic, or if
// they would conflict with its restored offsets.
func (c *Call) checkOffsetCommitTopic(topic string) *protocol.Error {
	switch {
	case !c.authorize(authz.Read, authz.Topic, topic):
		return errTopicDenied
	case c.isRestoring(topic):
		return errOffsetsRestoring
	}
	return nil
}

// awaitsRestore reports whether a restore may still add to fetched, which contains all offsets of a
// group that the client may describe. Groups that consume only other topics remain visible, so that
// a long restore does not interrupt their monitoring.
func (c *Call) awaitsRestore(fetched []offsets.FetchedOffset) bool {
	if len(fetched) > 0 {
		return slices.ContainsFunc(fetched, func(f offsets.FetchedOffset) bool { return c.isRestoring(f.Topic) })
	}
	return c.isAnyTopicRestoring()
}

// consumesUnknownTopic reports whether the client may consume a requested topic that this node does
// not know. Another node may already have reported it as the destination of a restore.
func (c *Call) consumesUnknownTopic(g kmsg.OffsetFetchRequestGroup) bool {
	return slices.ContainsFunc(g.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) bool {
		return t.Topic != "" && c.isUnknownTopic(t.Topic, authz.Read) && c.isAllowed(authz.Read, authz.Group, g.Group)
	})
}
