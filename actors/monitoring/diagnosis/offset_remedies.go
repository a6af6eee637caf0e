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

// withResetOfDeleted advises a group without members to reset the partitions in which consumers
// would fall back to their reset policy. A share group continues at the log start by itself.
func (g Group) withResetOfDeleted(f Finding, partitions []PartitionOffsets) Finding {
	invalid := filter(partitions, PartitionOffsets.isCommitDeleted)
	if invalid == nil || g.Share || g.Members > 0 {
		return f
	}

	return f.withRemedy("%s   # before the consumers start, or auto.offset.reset=latest skips the retained records",
		g.resetCommand(invalid))
}

// withResetOfUncommitted is like withResetOfDeleted for partitions without a commit.
func (g Group) withResetOfUncommitted(f Finding, partitions []PartitionOffsets) Finding {
	filled := filter(partitions, PartitionOffsets.holdsRecords)
	if filled == nil || g.Share || g.Members > 0 {
		return f
	}

	return f.withRemedy("%s   # if it needs these records, before the consumers start, "+
		"or auto.offset.reset=latest skips them", g.resetCommand(filled))
}

// leftTopics returns the topics that the group's members no longer consume.
func (g Group) leftTopics() map[string]bool {
	if g.Members == 0 || g.isRebalancing() {
		return nil
	}

	left := map[string]bool{}
	for _, p := range g.Partitions {
		left[p.Topic] = true
	}
	for _, p := range g.Partitions {
		if p.Member != "" {
			delete(left, p.Topic)
		}
	}
	return left
}

// withOffsetDeletion advises deleting the offsets of those topics of partitions that the members
// have left.
func (g Group) withOffsetDeletion(f Finding, partitions []PartitionOffsets) Finding {
	left := g.leftTopics()
	var topics []string
	for _, p := range partitions {
		if left[p.Topic] {
			topics = append(topics, p.Topic)
		}
	}
	if topics == nil {
		return f
	}

	list := strings.Join(slices.Compact(topics), ",")
	return f.withRemedy("%s   # if the group no longer needs these records; it discards the offsets",
		shell.Command("troupe group offset-delete", g.Name, "--topic="+shell.Quote(list)))
}

func (g Group) describeBeyondEnd(partitions []PartitionOffsets) Finding {
	p := partitions[0]
	f := fault(CommitBeyondEnd, "the group has committed offsets beyond the log end of %s", List(partitions)).
		withEvidence("%s has committed offset %d and end offset %d", p, p.Committed, p.End).
		withEvidence("a consumer that starts there follows auto.offset.reset, or skips all records before that offset")
	if g.Members > 0 {
		return f.withRemedy("stop the consumers, and repeat this diagnosis")
	}
	return f.withRemedy("%s   # before the consumers start; it repeats the retained records", g.resetCommand(partitions))
}
