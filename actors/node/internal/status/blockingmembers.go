package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// maxBlockingMembers limits a report to the members that have blocked their groups the longest.
const maxBlockingMembers = 100

// blockingMembers returns the members of locally coordinated groups that are stalling a rebalance,
// longest first.
func (o *Observer) blockingMembers(ctx context.Context) []clusterhealth.Blocker {
	image := o.nodeCtx.Image()
	topicName := topicNameLookup(image)
	responses := nodectx.NewCollector[clusterhealth.Blocker]()
	responses.Expect(o.Groups.DoAll(
		func(now int64, c *group.Coordinator) {
			responses.Add(memberBlockers(c.BlockingMembers(topicName), now)...)
		},
		func(*protocol.Error) { responses.Add() }))

	all := responses.Wait(ctx, o.nodeCtx)
	slices.SortStableFunc(all, func(a, b clusterhealth.Blocker) int { return cmp.Compare(b.MS, a.MS) })
	return all[:min(len(all), maxBlockingMembers)]
}

// memberBlockers returns a Blocker for each member that has been awaited for at least the stall
// threshold.
func memberBlockers(members []offsets.BlockingMember, now int64) (all []clusterhealth.Blocker) {
	for _, m := range members {
		if now-m.Since < clusterhealth.StallThresholdMS {
			continue
		}

		remaining := time.Duration(max(m.Deadline-now, 0)) * time.Millisecond
		all = append(all, clusterhealth.Blocker{MS: now - m.Since, Reason: fmt.Sprintf(
			"member %q of group %q, client %q at %s, must still %s and is blocking other members: "+
				"it will be removed in at most %s",
			m.Member, m.Group, m.ClientID, strings.TrimPrefix(m.ClientHost, "/"), m.Action,
			remaining.Round(time.Second))})
	}
	return all
}

// topicNameLookup resolves topic IDs in image. The name of an unknown topic is empty.
func topicNameLookup(image *metadata.Image) func(id [16]byte) string {
	return func(id [16]byte) string {
		if t := image.ByID[id]; t != nil {
			return t.Name
		}
		return ""
	}
}
