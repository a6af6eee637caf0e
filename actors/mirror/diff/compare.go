package diff

import (
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/mirror/source"
)

// Phase is the stage of a topic's migration. It determines which differences are expected.
type Phase int

// Phases of a topic.
const (
	// Cutover precedes a promotion. The source must be idle, and both clusters must be equal.
	Cutover Phase = iota
	// Copying permits the destination to lag.
	Copying
	// Promoted permits the destination to advance, and each cluster to apply its own retention.
	Promoted
)

// Scope selects the subject of a comparison.
type Scope struct {
	Topics   map[string]Phase // the compared topics
	Selector source.Selector
	// Partial is set if the operator selected only some of the mirror's topics.
	Partial bool
	// Migrated contains the other topics that are already writable on the destination.
	Migrated map[string]bool
	// FollowLogStart is set if the mirror copies record deletions.
	FollowLogStart bool
	// Principal is the mirror's user on the source, or empty.
	Principal string
}

type comparison struct {
	Scope
	from, to Snapshot
	List
}

// Compare returns the differences between a source and a destination, in a deterministic order. It
// compares neither the content of records nor the log end offsets.
func Compare(scope Scope, from, to Snapshot) List {
	c := comparison{Scope: scope, from: from, to: to, List: slices.Concat(from.Findings, to.Findings)}
	c.compareLogs()

	ids := slices.AppendSeq(slices.Collect(maps.Keys(from.Groups)), maps.Keys(to.Groups))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if a, b := from.Groups[id], to.Groups[id]; a.Err == nil && b.Err == nil && scope.Selector.MatchesGroup(id) {
			c.checkGroupCanMove(id, a)
			c.compareOffsets(id, a, b)
		}
	}

	c.compareACLs()
	return c.List
}

func (c *comparison) compareLogs() {
	for _, k := range SortedKeys(c.from.Logs) {
		a := c.from.Logs[k]
		phase := c.Topics[k.Topic]
		switch b, ok := c.to.Logs[k]; {
		case !ok:
			c.Addf(Incomplete, true, k.String(), "the partition exists only in the source")
		case a.Start < min(b.Start, a.End):
			c.Addf(MissingHistory, phase != Promoted, k.String(),
				"the source retains offsets %d to %d, but the destination does not", a.Start, min(b.Start, a.End)-1)
		case b.Start < min(a.Start, b.End):
			blocking := phase == Cutover || (phase == Copying && !c.FollowLogStart)
			c.Addf(DeletedRecords, blocking, k.String(),
				"the destination retains offsets %d to %d, which the source deleted: `troupe mirror update "+
					"--follow-log-start` copies deletions unless the retention is overridden or the topic is protected",
				b.Start, min(a.Start, b.End)-1)
		}
	}

	unselected := slices.DeleteFunc(slices.Clone(c.from.OtherTopics), c.Selector.MatchesTopic)
	if len(unselected) > 0 && !c.Partial {
		c.Addf(Settings, false, "topics", "are not selected by the mirror: %s", abbreviate(unselected))
	}
}

// checkGroupCanMove reports a source group that cannot simply restart on the destination.
func (c *comparison) checkGroupCanMove(id string, g Group) {
	if g.Active && len(g.Offsets) == 0 && slices.Contains(slices.Collect(maps.Values(c.Topics)), Cutover) {
		// The subscription is unknown, but the group must move if no topic remains on the source.
		isLastStage := !slices.ContainsFunc(c.from.OtherTopics, func(name string) bool { return !c.Migrated[name] })
		c.Addf(ActiveGroups, isLastStage, GroupSubject(id), "has members on the source but no offsets: if it "+
			"consumes these topics, stop it, and start it on the destination before the producers")
	}

	if !slices.ContainsFunc(SortedKeys(g.Offsets), func(k source.Key) bool { return c.Topics[k.Topic] == Cutover }) {
		return
	}
	if g.Active {
		c.Addf(ActiveGroups, true, GroupSubject(id), "has members on the source or is committing offsets: stop "+
			"its consumers, because later commits are not copied")
	}

	remaining := slices.DeleteFunc(slices.Clone(g.OtherTopics), func(name string) bool {
		_, exists := slices.BinarySearch(c.from.OtherTopics, name)
		return !exists || c.Migrated[name]
	})
	if len(remaining) > 0 {
		c.Addf(SplitGroups, true, GroupSubject(id), "also consumes topics that remain on the source (%s): promote "+
			"them together, or consume from both clusters", abbreviate(remaining))
	}
}

// compareOffsets reports at most one difference of each kind and severity for a group.
func (c *comparison) compareOffsets(id string, from, to Group) {
	var found List
	for _, k := range SortedKeys(from.Offsets) {
		if _, mirrored := c.to.Logs[k]; mirrored {
			found = append(found, c.compareOffset(k, from, to)...)
		}
	}

	for _, k := range SortedKeys(to.Offsets) {
		_, onSource := from.Offsets[k]
		if o := to.Offsets[k]; !onSource && o.At >= 0 && c.Topics[k.Topic] != Promoted {
			// A commit by a local client belongs to a group that was created on the destination.
			found.Addf(GroupOffsets, o.Copied, "", "has offset %d for %s only on the destination: if it was "+
				"deleted or expired on the source, delete it on the destination too", o.At, k)
		}
	}

	for len(found) > 0 {
		d := found[0]
		before := len(found)
		found = slices.DeleteFunc(found, func(o Difference) bool {
			return o.Kind == d.Kind && o.Blocking == d.Blocking
		})
		d.Subject = GroupSubject(id)
		if others := before - len(found) - 1; others > 0 {
			d.Detail += fmt.Sprintf(" (and %d more partitions)", others)
		}
		c.List = append(c.List, d)
	}
}

// compareOffset compares a source group's position in one partition. The results have no subject.
func (c *comparison) compareOffset(k source.Key, from, to Group) (found List) {
	log := c.from.Logs[k]
	phase := c.Topics[k.Topic]

	// The mirror limits a copied offset to the copied records, so the same limit applies here.
	want := min(from.Offsets[k].At, log.End)
	got, exists := to.Offsets[k]
	exists = exists && got.At >= 0 && from.Share == to.Share

	kind := GroupOffsets
	if from.Share {
		kind = ShareGroups
	}

	next := max(want, log.Start)
	if exists && phase == Promoted {
		next = max(next, got.At)
	}
	if end := min(c.to.Logs[k].Start, log.End); want >= 0 && next < end {
		found.Addf(MissingRecords, true, "", "has not consumed offsets %d to %d of %s, which the destination lacks: "+
			"consume them on the source, or correct the retention or --start-time and recopy the partition",
			next, end-1, k)
	}

	switch {
	case exists && (got.At == want || got.At == from.Offsets[k].At):
		// The offsets match, with or without the limit of the log end.
	case want < 0:
		if !exists && log.Start < log.End {
			found.Addf(kind, phase == Cutover, "", "has no start offset for %s, so it would follow the "+
				"destination's share.auto.offset.reset: start a consumer on the source first", k)
		}
	case from.Share && !exists && phase == Cutover: // The promotion sets the start offset.
	case !exists:
		found.Addf(kind, true, "", "has offset %d for %s only on the source", want, k)
	case !isExpectedOffset(phase, from.Active, got, want):
		found.Addf(kind, true, "", "has offset %d for %s on the source and %d on the destination: if its progress on "+
			"the destination is not valid, delete the group there", want, k, got.At)
	}
	return found
}

// isExpectedOffset reports whether the phase explains that got differs from the source's offset.
func isExpectedOffset(phase Phase, active bool, got Offset, want int64) bool {
	switch phase {
	case Copying:
		return got.At < want || active
	case Promoted:
		return got.At > want
	}
	return active && got.Copied // ActiveGroups covers this case.
}
