package consumer

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/assignor"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// note writes what a member says of itself, if that is new, with the group's next epoch if the
// assignment rests on it. joined is as welcome returns it. Whether topics have changed is looked
// for when the metadata has.
func (g *group) note(now int64, m *subscribed, said *member.Metadata, joined []coordination.Record, around member.RequestContext) *protocol.Error {
	records, was := g.says(m, said, joined), &m.Metadata
	changed, another := len(records) > 0, joined != nil && len(joined) == 0
	if another {
		was = nil
	}
	if err := g.CheckWriteBlocked(around.Version, changed); err != nil {
		return err
	}
	found, err := g.find(now, said.Regex, around)
	if err != nil {
		return &protocol.Error{Kafka: err}
	}
	defer g.unlook(said.Regex, found)
	if len(records) == 0 && found == nil && g.seen == around.Version {
		return nil
	}
	known, finds := g.with(said.Regex, found)
	records = append(records, finds...)
	says := len(records) > 0
	all := member.CollectMetadata(m.id, said, g.members)
	if err := member.CheckSubscriptionLimit(all, &m.Metadata, known); err != nil {
		return err
	}
	hash, ids, needs := member.ComputeMetadataHash(all, known, around.Topics)
	if changed && !member.FitsMemoryBudget(g.Group, all, was, known, around.Topics, needs+found.Size()) {
		return &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
	}
	if found != nil || g.differs(m, said, joined, known, hash) {
		records = append(records, g.Key(epochType, "").Record(&member.GroupEpoch{Epoch: g.Epoch + 1, Hash: hash}))
	}
	if err := g.WriteUpdate(around.Version, says, append(records, g.unused(all)...)); err != nil {
		return err
	}
	g.seen, g.ids = around.Version, ids
	return nil
}

// with is what regular expressions match after topics were found with one of them, and what is
// written of that.
func (g *group) with(regex *string, found *member.ResolvedRegex) (map[string]*member.ResolvedRegex, []coordination.Record) {
	if found == nil {
		return g.matches, nil
	}
	known := maps.Clone(g.matches)
	known[*regex] = found
	return known, []coordination.Record{g.Key(regexType, *regex).Record(found)}
}

// says is what is written of a member that says something new, or joins.
func (g *group) says(m *subscribed, said *member.Metadata, joined []coordination.Record) []coordination.Record {
	if joined == nil && m.Metadata.Equal(said) {
		return nil
	}
	return append(joined, g.Key(memberType, m.id).Record(said))
}

// differs reports whether there is something else to assign, or to others, after what a member
// says. Who takes the place of a static member and reads the same changes nothing, unless it
// leaves a place of its own.
func (g *group) differs(m *subscribed, said *member.Metadata, joined []coordination.Record, known map[string]*member.ResolvedRegex, hash int64) bool {
	if joined != nil && (len(joined) == 0 || g.members[m.id] != nil) {
		return true
	}
	return hash != g.Hash || !slices.Equal(m.SubscribedTopics(known), said.SubscribedTopics(known))
}

// unused are the records that say that regular expressions are forgotten which none of so many
// members has.
func (g *group) unused(all []*member.Metadata) (records []coordination.Record) {
	used := make(map[string]bool)
	for _, s := range all {
		if s.Regex != nil {
			used[*s.Regex] = true
		}
	}
	for _, regex := range slices.Sorted(maps.Keys(g.matches)) {
		if !used[regex] {
			records = append(records, g.Key(regexType, regex).Record(nil))
		}
	}
	return records
}

// assign decides anew what each member is to have.
func (g *group) assign(now int64, around member.RequestContext) *kerr.Error {
	if !g.Writable() { // it would be decided in vain, for every heartbeat
		return kerr.CoordinatorNotAvailable
	}
	read := readable{at: make(map[string]int), ids: make(map[[16]byte]int)}
	var sizes assignor.Group
	for _, name := range slices.Sorted(maps.Keys(g.ids)) {
		if id, n := around.Topics(name); n > 0 {
			read.at[name], read.ids[id] = len(read.names), len(read.names)
			read.names, sizes.Topics = append(read.names, name), append(sizes.Topics, int32(n))
		}
	}
	name, members := g.assignor(), g.inOrder()
	if name == "uniform" { // which has the first do what is to be done
		members = g.byTurn(now)
	}
	sizes.Members = g.wishes(members, read)
	var records []coordination.Record
	for i, gets := range assignor.ByName[name](sizes) {
		var all []member.Partition
		for _, p := range gets {
			all = append(all, member.Partition{Topic: g.ids[read.names[p.Topic]], Index: p.Index})
		}
		id, next := members[i].id, &member.TargetAssignment{Partitions: member.NewPartitions(all, nil)}
		if before := g.targets[id]; before == nil || !before.Partitions.Equal(next.Partitions) {
			records = append(records, g.Key(targetType, id).Record(next))
		}
	}
	g.free = false
	return g.WriteTargetAssignments(records, g.Key(targetEpochType, "").Record(&member.TargetEpoch{Epoch: g.Epoch, Timestamp: now}))
}

// readable are the topics that an assignment is about, which assignors know by number.
type readable struct {
	names []string
	at    map[string]int
	ids   map[[16]byte]int
}

// wishes are what members read, and had.
func (g *group) wishes(members []*subscribed, read readable) (all []assignor.Member) {
	alike := make(map[string][]int) // what members read who have one regular expression, and no more
	for _, m := range members {
		one := assignor.Member{Had: read.had(g.targets[m.id])}
		common := m.Regex != nil && len(m.Topics) == 0
		if common {
			one.Topics = alike[*m.Regex]
		}
		if one.Topics == nil {
			one.Topics = read.numbers(m.SubscribedTopics(g.matches))
		}
		if common {
			alike[*m.Regex] = one.Topics
		}
		all = append(all, one)
	}
	return all
}

// numbers are those of the topics that are there.
func (r readable) numbers(names []string) (all []int) {
	for _, name := range names {
		if t, there := r.at[name]; there {
			all = append(all, t)
		}
	}
	return all
}

// had is what a member was to have before, of topics that are still there.
func (r readable) had(target *member.TargetAssignment) (all []assignor.Partition) {
	if target == nil {
		return nil
	}
	for _, p := range target.Partitions.All() {
		if topic, there := r.ids[p.Topic]; there {
			all = append(all, assignor.Partition{Topic: topic, Index: p.Index})
		}
	}
	return all
}

// assignor is the one that most members ask for; the first of the settings if nobody does.
func (g *group) assignor() string {
	votes := make(map[string]int)
	for _, m := range g.members {
		if m.Metadata.Assignor != nil {
			votes[*m.Metadata.Assignor]++
		}
	}
	all := g.in.config.Assignors
	best := all[0]
	for _, name := range all {
		if votes[name] > votes[best] {
			best = name
		}
	}
	return best
}
