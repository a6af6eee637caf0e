package topology

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Status is a Kafka status code for a non-error condition in a streams heartbeat response.
type Status int8

// The statuses of a group.
const (
	StaleTopology          Status = 0
	MissingSourceTopics    Status = 1
	IncorrectlyPartitioned Status = 2
	MissingInternalTopics  Status = 3
	ShutdownApplication    Status = 4
	AssignmentDelayed      Status = 5
	MissingClientTags      Status = 6
)

// PlanResult is a topology resolved against the existing topics.
type PlanResult struct {
	// Tasks holds the task count of each subtopology. It is nil if the topology is not ready, in
	// which case Status and Detail give the reason.
	Tasks  []int32
	Status Status
	Detail string
	// DetailTopics lists the topics mentioned in Detail, for authorization checks.
	DetailTopics []string
	// Missing lists the internal topics to create, sorted by name. A replication factor of -1
	// selects the cluster default.
	Missing []kmsg.TopicInfo
}

// Ready reports whether tasks can be assigned.
func (p *PlanResult) Ready() bool { return p.Tasks != nil }

// Plan computes the task counts and missing internal topics of t. partitionCounts must return 0 for
// unknown topics. An error means that the topology is invalid, not merely waiting for topics.
func Plan(t *Topology, partitionCounts func(topic string) int) (PlanResult, *protocol.Error) {
	p := planner{topology: t, existingCount: partitionCounts, plannedCounts: make(map[string]int)}
	if missing := p.missingSources(); len(missing) > 0 {
		return PlanResult{
			Status:       MissingSourceTopics,
			Detail:       "Source topics " + summarizeTopics(missing) + " are missing.",
			DetailTopics: firstTopicNames(missing),
		}, nil
	}

	if err := p.planRepartitionTopics(); err != nil {
		return PlanResult{}, err
	}
	if mismatch, mentioned := p.enforceCopartitioning(); mismatch != "" {
		return PlanResult{Status: IncorrectlyPartitioned, Detail: mismatch, DetailTopics: mentioned}, nil
	}
	return p.buildResult()
}

// planner computes the partition counts of internal topics.
type planner struct {
	topology      *Topology
	existingCount func(topic string) int
	plannedCounts map[string]int // by internal topic name
}

// partitionCount returns the existing or planned partition count of topic, or 0 if unknown.
func (p *planner) partitionCount(topic string) int {
	if n := p.existingCount(topic); n > 0 {
		return n
	}
	return p.plannedCounts[topic]
}

func (p *planner) missingSources() []string {
	missing := make(map[string]bool)
	for i := range p.topology.Subtopologies {
		for _, name := range p.topology.Subtopologies[i].SourceTopics {
			if p.existingCount(name) == 0 {
				missing[name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(missing))
}

// planRepartitionTopics gives each repartition topic its configured partition count, or that of the
// producing subtopology's largest source.
func (p *planner) planRepartitionTopics() *protocol.Error {
	all := p.topology.Subtopologies
	for i := range all {
		for _, t := range all[i].RepartitionSourceTopics {
			if t.NumPartitions > 0 {
				p.plannedCounts[t.Topic] = int(t.NumPartitions)
			}
		}
	}

	if !p.propagatePartitionCounts() {
		return protocol.Errorf(kerr.StreamsInvalidTopology,
			"Failed to compute number of partitions for all repartition topics. "+
				"There may be loops in the topology that cannot be resolved.")
	}

	for i := range all {
		for _, t := range all[i].RepartitionSourceTopics {
			if p.plannedCounts[t.Topic] == 0 {
				return protocol.Errorf(kerr.StreamsInvalidTopology,
					"Failed to compute number of partitions for all repartition topics, "+
						"because a repartition source topic is never used as a sink topic.")
			}
		}
	}
	return nil
}

// propagatePartitionCounts sizes each subtopology's repartition sinks as soon as one of its source
// counts is known, and reports whether all were resolved. It tracks readiness to avoid rescanning
// the sources of a long topology.
func (p *planner) propagatePartitionCounts() bool {
	all := p.topology.Subtopologies
	readers := make(map[string][]int)
	pending := make([]bool, len(all))
	resolvable := make([]bool, len(all))
	for i := range all {
		pending[i] = len(all[i].RepartitionSinkTopics) > 0
		resolvable[i] = p.maxSourcePartitions(&all[i]) > 0
		for _, t := range all[i].RepartitionSourceTopics {
			readers[t.Topic] = append(readers[t.Topic], i)
		}
	}

	for progress := true; progress; {
		progress = false
		for i := range all {
			if !pending[i] || !resolvable[i] {
				continue
			}

			pending[i] = false
			progress = true
			n := p.maxSourcePartitions(&all[i])
			for _, sink := range all[i].RepartitionSinkTopics {
				if p.plannedCounts[sink] > 0 {
					continue
				}
				p.plannedCounts[sink] = n
				for _, reader := range readers[sink] {
					resolvable[reader] = true
				}
			}
		}
	}
	return !slices.Contains(pending, true)
}

// maxSourcePartitions returns the highest known partition count among the sources of s.
func (p *planner) maxSourcePartitions(s *Subtopology) (maxCount int) {
	for _, t := range s.RepartitionSourceTopics {
		maxCount = max(maxCount, p.plannedCounts[t.Topic])
	}
	for _, name := range s.SourceTopics {
		maxCount = max(maxCount, p.existingCount(name))
	}
	return maxCount
}

// enforceCopartitioning equalizes the partition counts in each copartition group. On a conflict, it
// returns a message and the topics that it mentions.
func (p *planner) enforceCopartitioning() (mismatch string, mentioned []string) {
	for i := range p.topology.Subtopologies {
		s := &p.topology.Subtopologies[i]
		for j := range s.CopartitionGroups {
			if mismatch, mentioned := p.enforceCopartitionGroup(s, &s.CopartitionGroups[j]); mismatch != "" {
				return mismatch, mentioned
			}
		}
	}
	return "", nil
}

func (p *planner) enforceCopartitionGroup(s *Subtopology, g *CopartitionGroup) (mismatch string, mentioned []string) {
	// Only the counts in fixed constrain the group.
	fixed := make(map[string]int)
	internal := make(map[string]int)
	for _, at := range g.SourceTopics {
		fixed[s.SourceTopics[at]] = p.partitionCount(s.SourceTopics[at])
	}

	common := 0
	for _, at := range g.RepartitionSourceTopics {
		t := &s.RepartitionSourceTopics[at]
		internal[t.Topic] = p.partitionCount(t.Topic)
		common = max(common, internal[t.Topic])
		if t.NumPartitions > 0 && len(g.SourceTopics) == 0 {
			fixed[t.Topic] = internal[t.Topic]
		}
	}

	names := slices.Sorted(maps.Keys(fixed))
	for _, name := range names {
		common = fixed[name]
		if common != fixed[names[0]] {
			return fmt.Sprintf("Following topics do not have the same number of partitions: [%s]",
				formatPartitionCounts(fixed)), names
		}
	}

	for _, at := range g.RepartitionSourceTopics {
		t := &s.RepartitionSourceTopics[at]
		if t.NumPartitions > 0 && internal[t.Topic] != common {
			return fmt.Sprintf(
				"Number of partitions [%d] of repartition topic [%s] doesn't match number of partitions [%d] of the source topic.",
				internal[t.Topic], t.Topic, common), append(names, t.Topic)
		}
		p.plannedCounts[t.Topic] = common
	}
	return "", nil
}

// formatPartitionCounts formats the counts as in Kafka's status messages.
func formatPartitionCounts(partitionCounts map[string]int) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(partitionCounts)) {
		all = append(all, fmt.Sprintf("%s=%d", name, partitionCounts[name]))
	}
	return "{" + strings.Join(all, ", ") + "}"
}

// buildResult counts tasks and detects missing or incorrectly partitioned internal topics.
func (p *planner) buildResult() (PlanResult, *protocol.Error) {
	internal := make(map[string]kmsg.TopicInfo)
	var tasks []int32
	total := 0
	for i := range p.topology.Subtopologies {
		s := &p.topology.Subtopologies[i]
		taskCount := 0
		for _, name := range Sources(s) {
			taskCount = max(taskCount, p.partitionCount(name))
		}
		if taskCount == 0 {
			return PlanResult{}, protocol.Errorf(kerr.StreamsInvalidTopology,
				"No source topics found for subtopology %s", s.SubtopologyID)
		}

		total += taskCount
		if total > MaxTasks {
			return PlanResult{}, protocol.Errorf(kerr.StreamsInvalidTopology,
				"The topology requires more than the maximum of %d tasks.", MaxTasks)
		}
		tasks = append(tasks, int32(taskCount))

		for _, t := range s.RepartitionSourceTopics {
			internal[t.Topic] = topicToCreate(t, p.plannedCounts[t.Topic])
		}
		for _, t := range s.StateChangelogTopics {
			internal[t.Topic] = topicToCreate(t, taskCount)
		}
	}

	var missing []kmsg.TopicInfo
	for _, name := range slices.Sorted(maps.Keys(internal)) {
		switch t, n := internal[name], p.existingCount(name); n {
		case int(t.NumPartitions):
			// The topic exists with the planned partition count.
		case 0:
			missing = append(missing, t)
		default:
			return PlanResult{Status: IncorrectlyPartitioned, DetailTopics: []string{name},
				Detail: fmt.Sprintf("Existing topic %s has different number of partitions: expected %d, found %d",
					name, t.NumPartitions, n)}, nil
		}
	}

	if len(missing) == 0 {
		return PlanResult{Tasks: tasks}, nil
	}

	names := make([]string, len(missing))
	for i := range missing {
		names[i] = missing[i].Topic
	}
	return PlanResult{
		Missing:      missing,
		Status:       MissingInternalTopics,
		Detail:       "Internal topics are missing: " + summarizeTopics(names),
		DetailTopics: firstTopicNames(names),
	}, nil
}

// topicToCreate returns t with its partition count and default replication factor filled in.
func topicToCreate(t kmsg.TopicInfo, partitions int) kmsg.TopicInfo {
	t.NumPartitions = int32(partitions)
	if t.ReplicationFactor == 0 {
		t.ReplicationFactor = -1
	}
	return t
}

// summarizeTopics formats the first few names and the number omitted.
func summarizeTopics(names []string) string {
	mentioned := firstTopicNames(names)
	if len(mentioned) == len(names) {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(mentioned, ", "), len(names)-len(mentioned))
}

// firstTopicNames returns the names that summarizeTopics includes.
func firstTopicNames(names []string) []string { return slices.Clone(names[:min(len(names), 3)]) }
