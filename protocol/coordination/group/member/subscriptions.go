package member

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// MaxGroupSubscriptions is the maximum number of topic subscriptions summed over a group's members.
// Every subscription change scans all of them, blocking the coordinator partition.
const MaxGroupSubscriptions = 200_000

// CheckSubscriptionLimit returns an error if the new or updated member all[0] takes the group over
// MaxGroupSubscriptions. previous is its earlier metadata. Updates that do not increase the count
// are allowed, because new regex matches can exceed the limit without any request.
func CheckSubscriptionLimit(all []*Metadata, previous *Metadata, regexes map[string]*ResolvedRegex) *protocol.Error {
	after := CountSubscriptions(all, regexes)
	if after <= MaxGroupSubscriptions ||
		after <= CountSubscriptions(append([]*Metadata{previous}, all[1:]...), regexes) {
		return nil
	}

	return protocol.Errorf(kerr.GroupMaxSizeReached,
		"A group can have at most %d topic subscriptions across all members; a shared regular "+
			"expression counts once.", MaxGroupSubscriptions)
}

// CollectMetadata returns updated, followed by the metadata of all members other than memberID.
func CollectMetadata[M interface{ MemberMetadata() *Metadata }](
	memberID string, updated *Metadata, members map[string]M,
) []*Metadata {
	all := []*Metadata{updated}
	for id, other := range members {
		if id != memberID {
			all = append(all, other.MemberMetadata())
		}
	}
	return all
}

// MemberMetadata returns m. It gives generic code access to the Metadata embedded in a member type.
func (m *Metadata) MemberMetadata() *Metadata { return m }

// CountSubscriptions returns the total number of topic subscriptions. Members that subscribe only
// to the same regular expression count as one member.
func CountSubscriptions(all []*Metadata, regexes map[string]*ResolvedRegex) (n int) {
	counted := make(map[string]bool)
	for _, s := range all {
		n += len(s.Topics)
		if s.Regex == nil || regexes[*s.Regex] == nil {
			continue
		}

		regexOnly := len(s.Topics) == 0
		if regexOnly && counted[*s.Regex] {
			continue
		}
		counted[*s.Regex] = counted[*s.Regex] || regexOnly
		n += len(regexes[*s.Regex].Topics)
	}
	return n
}

// SubscribedTopics returns the member's explicit and regex-matched topic names, which need not
// exist.
func (m *Metadata) SubscribedTopics(regexes map[string]*ResolvedRegex) []string {
	switch {
	case m.Regex == nil || regexes[*m.Regex] == nil:
		return m.Topics
	case len(m.Topics) == 0:
		return regexes[*m.Regex].Topics
	}

	all := slices.Concat(m.Topics, regexes[*m.Regex].Topics)
	slices.Sort(all)
	return slices.Compact(all)
}

// FitsMemoryBudget reports whether the budget can hold the new or updated member all[0] and the
// resulting assignment. previous is nil for a new member. assignmentBytes comes from
// ComputeMetadataHash. Partitions added to a topic later are assigned without this check, so that
// existing consumers continue.
func FitsMemoryBudget(
	g *offsets.Group, all []*Metadata, previous *Metadata, regexes map[string]*ResolvedRegex,
	topics offsets.TopicLookup, assignmentBytes int64,
) bool {
	delta := all[0].Size()
	before := all[1:]
	if previous != nil {
		delta -= max(previous.Size(), GuaranteedMemberBytes)
		before = append([]*Metadata{previous}, before...)
	}

	// Try the size of the entire assignment first, although part of it may already be charged. The
	// exact growth needs another scan of all subscriptions.
	if g.HasCapacity(delta + assignmentBytes) {
		return true
	}

	_, _, previousBytes := ComputeMetadataHash(before, regexes, topics)
	return g.HasCapacity(delta + assignmentBytes - previousBytes)
}

// partitionsBytes estimates the maximum memory needed to assign a topic: target assignments,
// current assignments, and either the owner index or the share group's initialized partitions.
func partitionsBytes(partitions, members int) int64 {
	return int64(3 * (8*partitions + 64*min(partitions, members)))
}

// ForEachSubscribedTopic calls visit at least once for each subscribed topic name.
func ForEachSubscribedTopic(all []*Metadata, regexes map[string]*ResolvedRegex, visit func(name string)) {
	visited := make(map[string]bool)
	for _, s := range all {
		for _, name := range s.Topics {
			visit(name)
		}

		if s.Regex == nil || visited[*s.Regex] || regexes[*s.Regex] == nil {
			continue
		}
		visited[*s.Regex] = true
		for _, name := range regexes[*s.Regex].Topics {
			visit(name)
		}
	}
}

// ComputeMetadataHash hashes the IDs and partition counts of the existing subscribed topics, or
// returns 0 if no topic exists. It also returns the topic IDs by name and the estimated memory
// needed to assign them.
func ComputeMetadataHash(
	all []*Metadata, regexes map[string]*ResolvedRegex, topics offsets.TopicLookup,
) (hash int64, ids map[string][16]byte, assignmentBytes int64) {
	ids = make(map[string][16]byte)
	ForEachSubscribedTopic(all, regexes, func(name string) {
		if _, seen := ids[name]; seen {
			return
		}
		if id, n := topics(name); n > 0 {
			ids[name] = id
		}
	})

	if len(ids) == 0 {
		return 0, ids, 0
	}

	h := fnv.New64a()
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		id, n := topics(name)
		assignmentBytes += partitionsBytes(n, len(all))
		h.Write(id[:])
		h.Write(binary.BigEndian.AppendUint32(nil, uint32(n)))
	}
	return int64(h.Sum64()), ids, assignmentBytes
}
