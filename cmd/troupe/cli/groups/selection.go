package groups

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// allPartitions stands for a topic that is selected without a list of partitions.
const allPartitions = -1

// selection maps the topics of a reset to their selected partitions. If empty, it selects everything.
type selection map[string][]int32

// parseSelection parses the values of --topic. Each is a list of topics, such as "a,b", or one
// topic with partitions in the notation of kafka-consumer-groups.sh, such as "a:0,1".
func parseSelection(values []string) (selection, error) {
	selected := selection{}
	for _, value := range values {
		topic, partitions, hasPartitions := strings.Cut(value, ":")
		if !hasPartitions {
			for name := range strings.SplitSeq(value, ",") {
				selected[name] = append(selected[name], allPartitions)
			}
			continue
		}

		for text := range strings.SplitSeq(partitions, ",") {
			partition, err := strconv.ParseUint(text, 10, 31)
			if err != nil || strings.Contains(topic, ",") {
				return nil, cli.Usagef("invalid --topic %q: use TOPIC:0,1, and repeat the flag for each topic", value)
			}
			selected[topic] = append(selected[topic], int32(partition))
		}
	}
	return selected, nil
}

// topics returns the selected topics, or nil if everything is selected.
func (s selection) topics() []string { return slices.Sorted(maps.Keys(s)) }

// filter removes the changes that are not selected. It fails if plan lacks a selected partition,
// so that a mistyped number does not cause a partial reset.
func (s selection) filter(plan adminclient.ResetPlan) (adminclient.ResetPlan, error) {
	if len(s) == 0 {
		return plan, nil
	}

	for _, topic := range s.topics() {
		for _, partition := range s[topic] {
			matches := func(c adminclient.OffsetChange) bool { return c.Topic == topic && c.Partition == partition }
			if partition != allPartitions && !slices.ContainsFunc(plan, matches) {
				return nil, cli.Failf("cannot reset %s: the partition does not exist or has no target offset",
					cli.Sanitize(cli.PartitionName(topic, partition)))
			}
		}
	}

	return slices.DeleteFunc(plan, func(c adminclient.OffsetChange) bool {
		return !slices.Contains(s[c.Topic], allPartitions) && !slices.Contains(s[c.Topic], c.Partition)
	}), nil
}
