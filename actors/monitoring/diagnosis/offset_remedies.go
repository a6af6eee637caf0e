package diagnosis

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/protocol/shell"
)

// resetCommand returns the command that moves the group to the log start of the partitions.
func (g Group) resetCommand(partitions []PartitionOffsets) string {
	byTopic := map[string][]string{}
	for _, p := range partitions {
		byTopic[p.Topic] = append(byTopic[p.Topic], strconv.Itoa(int(p.Partition)))
	}

	flags := []string{"--to start"}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		flags = append(flags, "--topic="+shell.Quote(topic+":"+strings.Join(byTopic[topic], ",")))
	}
	return shell.Command("troupe group reset", g.Name, flags...)
}

// withResetOfDeleted advises a reset of the partitions in which consumers would fall back to their
// reset policy. A share group with a start offset continues at the log start by itself.
func (g Group) withResetOfDeleted(f Finding, partitions []PartitionOffsets) Finding {
	invalid := filter(partitions, func(p PartitionOffsets) bool {
		if p.Committed < 0 {
			return p.hasLostNeededRecords()
		}
		return p.isCommitDeleted() && !g.Share
	})
	if invalid == nil {
		return f
	}

	return f.withRemedy("%s   # before the consumers start, or auto.offset.reset=latest skips the retained records",
		g.resetCommand(invalid))
}

// withResetOfUncommitted advises a reset of the partitions that lack an offset to resume from.
func (g Group) withResetOfUncommitted(f Finding) Finding {
	if len(g.Uncommitted) == 0 {
		return f
	}

	return f.withEvidence("it has no committed offset for the records in %s", List(g.Uncommitted)).
		withRemedy("%s   # if it needs these records, before the consumers start, or auto.offset.reset=latest skips them",
			g.resetCommand(g.Uncommitted))
}

// withOffsetDeletion advises deleting the offsets of those topics of partitions that the members
// have left.
func (g Group) withOffsetDeletion(f Finding, partitions []PartitionOffsets) Finding {
	if g.Members == 0 || g.isRebalancing() {
		return f
	}

	left := map[string]bool{}
	for _, p := range partitions {
		left[p.Topic] = true
	}
	for _, p := range g.Partitions {
		if p.Member != "" {
			delete(left, p.Topic)
		}
	}
	if len(left) == 0 {
		return f
	}

	topics := strings.Join(slices.Sorted(maps.Keys(left)), ",")
	return f.withRemedy("%s   # if the group no longer needs these records; it discards the offsets",
		shell.Command("troupe group offset-delete", g.Name, "--topic="+shell.Quote(topics)))
}

func (g Group) describeBeyondEnd(partitions []PartitionOffsets) Finding {
	p := partitions[0]
	return fault(CommitBeyondEnd, "the group has committed offsets beyond the log end of %s", List(partitions)).
		withEvidence("%s has committed offset %d and end offset %d", p, p.Committed, p.End).
		withEvidence("a consumer that starts there follows auto.offset.reset, or skips all records before that offset").
		withRemedy("%s   # with the consumers stopped; it repeats the retained records", g.resetCommand(partitions))
}
