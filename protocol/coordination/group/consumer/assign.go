package consumer

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/assignor"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// updateSubscription persists changed member metadata and bumps the group epoch if the change
// affects the assignment. joinRecords comes from getOrCreateMember. Topics are rechecked when the
// metadata version changes.
func (g *group) updateSubscription(
	now int64, m *groupMember, updated *member.Metadata, joinRecords []coordination.Record, ctx member.RequestContext,
) *protocol.Error {
	records := g.memberMetadataRecords(m, updated, joinRecords)
	changed := len(records) > 0
	isNew := joinRecords != nil && len(joinRecords) == 0
	previous := &m.Metadata
	if isNew {
		previous = nil
	}
	if err := g.CheckWriteBlocked(ctx.Version, changed); err != nil {
		return err
	}

	resolved, err := g.refreshRegex(now, updated.Regex, ctx)
	if err != nil {
		return &protocol.Error{Kafka: err}
	}
	defer g.invalidateUnwrittenRegex(updated.Regex, resolved)
	if len(records) == 0 && resolved == nil && g.metadataVersion == ctx.Version {
		return nil
	}

	regexes, regexRecords := g.withResolvedRegex(updated.Regex, resolved)
	records = append(records, regexRecords...)
	hasUpdates := len(records) > 0

	all := member.CollectMetadata(m.id, updated, g.members)
	if err := member.CheckSubscriptionLimit(all, &m.Metadata, regexes); err != nil {
		return err
	}

	hash, ids, assignmentBytes := member.ComputeMetadataHash(all, regexes, ctx.Topics)
	neededBytes := assignmentBytes + resolved.Size()
	if changed && !member.FitsMemoryBudget(g.Group, all, previous, regexes, ctx.Topics, neededBytes) {
		return &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
	}

	if resolved != nil || g.needsEpochBump(m, updated, joinRecords, regexes, hash) {
		records = append(records,
			g.Key(epochType, "").Record(&member.GroupEpoch{Epoch: g.NextEpoch(g.Epoch), Hash: hash}))
	}
	records = append(records, g.unusedRegexTombstones(all)...)
	if err := g.WriteUpdate(ctx.Version, hasUpdates, records); err != nil {
		return err
	}

	g.metadataVersion = ctx.Version
	g.topicIDs = ids
	return nil
}

// withResolvedRegex returns the group's resolved regular expressions updated with found, and the
// record for that update. It does not modify g.
func (g *group) withResolvedRegex(
	regex *string, found *member.ResolvedRegex,
) (map[string]*member.ResolvedRegex, []coordination.Record) {
	if found == nil {
		return g.regexes, nil
	}
	regexes := maps.Clone(g.regexes)
	regexes[*regex] = found
	return regexes, []coordination.Record{g.Key(regexType, *regex).Record(found)}
}

// memberMetadataRecords returns the records for a joining or changed member, or nil if it is
// unchanged.
func (g *group) memberMetadataRecords(
	m *groupMember, updated *member.Metadata, joinRecords []coordination.Record,
) []coordination.Record {
	if joinRecords == nil && m.Metadata.Equal(updated) {
		return nil
	}
	return append(joinRecords, g.Key(memberType, m.id).Record(updated))
}

// needsEpochBump reports whether an update changes the members, subscriptions, topics or preferred
// assignor. Replacing a static member does not by itself, unless the replacement was already a member.
func (g *group) needsEpochBump(
	m *groupMember, updated *member.Metadata, joinRecords []coordination.Record,
	regexes map[string]*member.ResolvedRegex, hash int64,
) bool {
	if joinRecords != nil && (len(joinRecords) == 0 || g.members[m.id] != nil) {
		return true
	}

	return hash != g.Hash || g.changesPreferredAssignor(m.Assignor, updated.Assignor) ||
		!slices.Equal(m.SubscribedTopics(regexes), updated.SubscribedTopics(regexes))
}

// unusedRegexTombstones returns tombstones for the regular expressions that no member in all uses.
func (g *group) unusedRegexTombstones(all []*member.Metadata) (records []coordination.Record) {
	used := make(map[string]bool)
	for _, s := range all {
		if s.Regex != nil {
			used[*s.Regex] = true
		}
	}

	for _, regex := range slices.Sorted(maps.Keys(g.regexes)) {
		if !used[regex] {
			records = append(records, g.Key(regexType, regex).Record(nil))
		}
	}
	return records
}

// updateTargetAssignment runs the assignor and persists the targets that changed.
//
// It blocks the coordinator while it runs. In return, an assignment is never computed from outdated
// membership (ADR 18).
func (g *group) updateTargetAssignment(now int64, ctx member.RequestContext) *kerr.Error {
	if !g.Writable() { // avoid computing an unwritable assignment on every heartbeat
		return kerr.CoordinatorNotAvailable
	}

	topics := topicIndex{byName: make(map[string]int), byID: make(map[[16]byte]int)}
	var spec assignor.Group
	for _, name := range slices.Sorted(maps.Keys(g.topicIDs)) {
		if id, n := ctx.Topics(name); n > 0 {
			topics.byName[name] = len(topics.names)
			topics.byID[id] = len(topics.names)
			topics.names = append(topics.names, name)
			spec.Topics = append(spec.Topics, int32(n))
		}
	}

	name := g.preferredAssignor()
	members := g.sortedMembers()
	if name == "uniform" { // this assignor moves partitions of earlier members first
		members = g.membersByNextHeartbeat(now)
	}
	spec.Members = g.assignorMembers(members, topics)

	var records []coordination.Record
	for i, assigned := range assignor.ByName[name](spec) {
		var all []member.Partition
		for _, p := range assigned {
			all = append(all, member.Partition{Topic: g.topicIDs[topics.names[p.Topic]], Index: p.Index})
		}
		id := members[i].id
		next := &member.TargetAssignment{Partitions: member.NewPartitions(all, nil)}
		if before := g.targets[id]; before == nil || !before.Partitions.Equal(next.Partitions) {
			records = append(records, g.Key(targetType, id).Record(next))
		}
	}

	g.hasUnownedPartitions = false
	return g.WriteTargetAssignments(records,
		g.Key(targetEpochType, "").Record(&member.TargetEpoch{Epoch: g.Epoch, Timestamp: now}))
}

// topicIndex maps subscribed topics to the integer indexes used by assignors.
type topicIndex struct {
	names  []string
	byName map[string]int
	byID   map[[16]byte]int
}

// assignorMembers converts the members' subscriptions and previous targets to assignor input.
func (g *group) assignorMembers(members []*groupMember, topics topicIndex) (all []assignor.Member) {
	byRegex := make(map[string][]int) // topic lists shared by regex-only subscribers
	for _, m := range members {
		spec := assignor.Member{Previous: topics.previousAssignment(g.targets[m.id])}
		regexOnly := m.Regex != nil && len(m.Topics) == 0
		if regexOnly {
			spec.Topics = byRegex[*m.Regex]
		}
		if spec.Topics == nil {
			spec.Topics = topics.indexesOf(m.SubscribedTopics(g.regexes))
		}
		if regexOnly {
			byRegex[*m.Regex] = spec.Topics
		}
		all = append(all, spec)
	}
	return all
}

// indexesOf returns the indexes of the named topics that exist.
func (i topicIndex) indexesOf(names []string) (all []int) {
	for _, name := range names {
		if t, exists := i.byName[name]; exists {
			all = append(all, t)
		}
	}
	return all
}

// previousAssignment converts target to assignor input, omitting topics that are not indexed.
func (i topicIndex) previousAssignment(target *member.TargetAssignment) (all []assignor.Partition) {
	if target == nil {
		return nil
	}
	for _, p := range target.Partitions.All() {
		if topic, exists := i.byID[p.Topic]; exists {
			all = append(all, assignor.Partition{Topic: topic, Index: p.Index})
		}
	}
	return all
}

// preferredAssignor returns the assignor requested by the most members. The default is the first
// configured assignor.
func (g *group) preferredAssignor() string { return g.electAssignor(g.assignorVotes()) }

// changesPreferredAssignor reports whether the preferred assignor changes when one member replaces
// its requested assignor. Either name may be nil.
func (g *group) changesPreferredAssignor(from, to *string) bool {
	votes := g.assignorVotes()
	before := g.electAssignor(votes)
	if from != nil {
		votes[*from]--
	}
	if to != nil {
		votes[*to]++
	}

	return g.electAssignor(votes) != before
}

// assignorVotes returns the number of members that request each assignor.
func (g *group) assignorVotes() map[string]int {
	votes := make(map[string]int)
	for _, m := range g.members {
		if m.Metadata.Assignor != nil {
			votes[*m.Metadata.Assignor]++
		}
	}
	return votes
}

// electAssignor returns the assignor with the most votes, breaking ties in configuration order.
func (g *group) electAssignor(votes map[string]int) string {
	all := g.service.config.Assignors
	best := all[0]
	for _, name := range all {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}
