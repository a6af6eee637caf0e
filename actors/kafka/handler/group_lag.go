package handler

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/lag"
)

const (
	// pendingReadTimeoutMS limits the log reads for the positions of one ListOffsets request.
	pendingReadTimeoutMS = 3000
	// maxPositionBytes is the longest JSON encoding of a position in a list.
	maxPositionBytes = 21
)

// pendingQuery responds to the clusterinfo.LagTag fields of one ListOffsets request.
type pendingQuery struct {
	call      *Call
	positions int // number of positions so far
	ctx       context.Context
	cancel    context.CancelFunc // nil until the first query
}

// respond adds the tag to out if the request partition has a valid one.
func (q *pendingQuery) respond(l localPartition, request, out *kmsg.Tags) {
	value, found := clusterinfo.FindLagTag(request)
	remaining := clusterinfo.MaxLagPositions - q.positions
	if !found || len(value) > remaining*maxPositionBytes {
		return
	}

	var positions []int64
	if json.Unmarshal(value, &positions) != nil || len(positions) > remaining {
		return
	}
	q.positions += len(positions)

	var pending []lag.Pending
	if q.call.isAllowed(authz.Read, authz.Topic, l.topic.Name) {
		if q.cancel == nil {
			q.ctx, q.cancel = q.call.contextWithTimeout(pendingReadTimeoutMS)
		}
		pending = q.call.Cluster.FindPending(q.ctx, l.view, positions)
	}
	setLagTag(out, pending)
}

func (q *pendingQuery) close() {
	if q.cancel != nil {
		q.cancel()
	}
}

// addSkips adds the group's skipped offsets to out if requested. It runs on the coordinator.
func addSkips(
	coord *group.Coordinator, topics offsets.TopicLookup, want kmsg.OffsetFetchRequestGroup,
	out *kmsg.OffsetFetchResponseGroup,
) {
	if _, found := clusterinfo.FindLagTag(&want.UnknownTags); !found {
		return
	}
	if skips := coord.Skips(want.Group, topics); skips != nil {
		setLagTag(&out.UnknownTags, skips)
	}
}

func setLagTag(tags *kmsg.Tags, value any) {
	if encoded, err := json.Marshal(value); err == nil {
		tags.Set(clusterinfo.LagTag, encoded)
	}
}
