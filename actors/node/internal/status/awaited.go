package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// awaitedMost is how many members a node names: those that others have waited for the longest.
const awaitedMost = 100

// awaited tells which members of groups coordinated here keep others from their partitions for
// long.
func (o *Observer) awaited(ctx context.Context) []health.Blocker {
	image := o.here.Image()
	named := func(id [16]byte) string {
		if t := image.ByID[id]; t != nil {
			return t.Name
		}
		return ""
	}
	answers := nodectx.NewCollector[health.Blocker]()
	answers.Expect(o.Groups.DoAll(
		func(now int64, c *group.Coordinator) { answers.Add(keeping(c.Awaited(named), now)...) },
		func(*protocol.Error) { answers.Add() }))
	all := answers.Wait(ctx, o.here)
	slices.SortStableFunc(all, func(a, b health.Blocker) int { return cmp.Compare(b.MS, a.MS) })
	return all[:min(len(all), awaitedMost)]
}

// keeping are those of some members that others have waited for for long.
func keeping(members []offsets.Awaited, now int64) (all []health.Blocker) {
	for _, m := range members {
		if now-m.Since < health.StallThresholdMS {
			continue
		}
		left := time.Duration(max(m.Until-now, 0)) * time.Millisecond
		all = append(all, health.Blocker{MS: now - m.Since, Reason: fmt.Sprintf(
			"member %q of group %q, client %q at %s, has yet to %s, and other members wait for it: in %s they go on without it",
			m.Member, m.Group, m.ClientID, strings.TrimPrefix(m.ClientHost, "/"), m.Does, left.Round(time.Second))})
	}
	return all
}
