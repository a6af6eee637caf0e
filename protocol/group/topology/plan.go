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

// Status is what members are told of their group beside errors, by Kafka's numbers.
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

// Planned is what a topology comes to with the topics that are there.
type Planned struct {
	// Tasks is how many each subtopology has, in the topology's order; nil if nothing can be done yet,
	// as Status and Detail tell.
	Tasks  []int32
	Status Status
	Detail string
	// Named are the topics that Detail tells of: not everybody may know of them.
	Named []string
	// Missing are the internal topics that are to be made, in order of name; -1 replicas are for the
	// cluster to choose.
	Missing []kmsg.TopicInfo
}

// Ready reports whether the work can be done.
func (p *Planned) Ready() bool { return p.Tasks != nil }

// Plan holds a topology against the topics that are there; sizes tells how many partitions one has,
// 0 if it is not there. An error tells that no topics would do.
func Plan(t *Topology, sizes func(topic string) int) (Planned, *protocol.Error) {
	p := planner{topology: t, there: sizes, decided: make(map[string]int)}
	if missing := p.missingSources(); len(missing) > 0 {
		return Planned{Status: MissingSourceTopics, Detail: "Source topics " + some(missing) + " are missing.", Named: first(missing)}, nil
	}
	if err := p.repartition(); err != nil {
		return Planned{}, err
	}
	if wrong, named := p.copartition(); wrong != "" {
		return Planned{Status: IncorrectlyPartitioned, Detail: wrong, Named: named}, nil
	}
	return p.result()
}

// planner decides how many partitions internal topics have.
type planner struct {
	topology *Topology
	there    func(topic string) int
	decided  map[string]int // of internal topics
}

// size is how many partitions a topic has, or is to have; 0 if that is not known.
func (p *planner) size(topic string) int {
	if n := p.there(topic); n > 0 {
		return n
	}
	return p.decided[topic]
}

func (p *planner) missingSources() []string {
	missing := make(map[string]bool)
	for i := range p.topology.Subtopologies {
		for _, name := range p.topology.Subtopologies[i].SourceTopics {
			if p.there(name) == 0 {
				missing[name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(missing))
}

// repartition decides for the topics between subtopologies: as many partitions as the application
// says, or else as the largest topic has that is read by who writes to them.
func (p *planner) repartition() *protocol.Error {
	all := p.topology.Subtopologies
	for i := range all {
		for _, t := range all[i].RepartitionSourceTopics {
			if t.NumPartitions > 0 {
				p.decided[t.Topic] = int(t.NumPartitions)
			}
		}
	}
	if !p.spread() {
		return protocol.Errorf(kerr.StreamsInvalidTopology, "Failed to compute number of partitions for all repartition topics. "+
			"There may be loops in the topology that cannot be resolved.")
	}
	for i := range all {
		for _, t := range all[i].RepartitionSourceTopics {
			if p.decided[t.Topic] == 0 {
				return protocol.Errorf(kerr.StreamsInvalidTopology, "Failed to compute number of partitions for all repartition topics, "+
					"because a repartition source topic is never used as a sink topic.")
			}
		}
	}
	return nil
}

// spread decides for what subtopologies write to, each as soon as something is known of what it
// reads, and reports whether that was so of all. A topology may be long: none is looked at in vain.
func (p *planner) spread() bool {
	all := p.topology.Subtopologies
	readers, open, knows := make(map[string][]int), make([]bool, len(all)), make([]bool, len(all))
	for i := range all {
		open[i], knows[i] = len(all[i].RepartitionSinkTopics) > 0, p.feeds(&all[i]) > 0
		for _, t := range all[i].RepartitionSourceTopics {
			readers[t.Topic] = append(readers[t.Topic], i)
		}
	}
	for progress := true; progress; {
		progress = false
		for i := range all {
			if !open[i] || !knows[i] {
				continue
			}
			open[i], progress = false, true
			n := p.feeds(&all[i])
			for _, sink := range all[i].RepartitionSinkTopics {
				if p.decided[sink] > 0 {
					continue
				}
				p.decided[sink] = n
				for _, reader := range readers[sink] {
					knows[reader] = true
				}
			}
		}
	}
	return !slices.Contains(open, true)
}

// feeds is how many partitions the largest topic has that a subtopology reads, of those it is known
// of.
func (p *planner) feeds(s *Subtopology) (most int) {
	for _, t := range s.RepartitionSourceTopics {
		most = max(most, p.decided[t.Topic])
	}
	for _, name := range s.SourceTopics {
		most = max(most, p.there(name))
	}
	return most
}

// copartition gives topics that are read together as many partitions as one another, or tells why
// that cannot be, and which topics that names.
func (p *planner) copartition() (wrong string, named []string) {
	for i := range p.topology.Subtopologies {
		s := &p.topology.Subtopologies[i]
		for j := range s.CopartitionGroups {
			if wrong, named := p.together(s, &s.CopartitionGroups[j]); wrong != "" {
				return wrong, named
			}
		}
	}
	return "", nil
}

func (p *planner) together(s *Subtopology, g *CopartitionGroup) (wrong string, named []string) {
	// sizes that cannot be chosen, and that can
	given, own := make(map[string]int), make(map[string]int)
	for _, at := range g.SourceTopics {
		given[s.SourceTopics[at]] = p.size(s.SourceTopics[at])
	}
	n := 0
	for _, at := range g.RepartitionSourceTopics {
		t := &s.RepartitionSourceTopics[at]
		own[t.Topic] = p.size(t.Topic)
		n = max(n, own[t.Topic])
		if t.NumPartitions > 0 && len(g.SourceTopics) == 0 {
			given[t.Topic] = own[t.Topic]
		}
	}
	names := slices.Sorted(maps.Keys(given))
	for _, name := range names {
		if n = given[name]; n != given[names[0]] {
			return fmt.Sprintf("Following topics do not have the same number of partitions: [%s]", listed(given)), names
		}
	}
	for _, at := range g.RepartitionSourceTopics {
		t := &s.RepartitionSourceTopics[at]
		if t.NumPartitions > 0 && own[t.Topic] != n {
			return fmt.Sprintf("Number of partitions [%d] of repartition topic [%s] doesn't match number of partitions [%d] of the source topic.",
				own[t.Topic], t.Topic, n), append(names, t.Topic)
		}
		p.decided[t.Topic] = n
	}
	return "", nil
}

// listed writes sizes as Kafka does.
func listed(sizes map[string]int) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		all = append(all, fmt.Sprintf("%s=%d", name, sizes[name]))
	}
	return "{" + strings.Join(all, ", ") + "}"
}

// result counts tasks, and looks for internal topics that are not there, or not as they should be.
func (p *planner) result() (Planned, *protocol.Error) {
	internal := make(map[string]kmsg.TopicInfo)
	var tasks []int32
	total := 0
	for i := range p.topology.Subtopologies {
		s := &p.topology.Subtopologies[i]
		n := 0
		for _, name := range Sources(s) {
			n = max(n, p.size(name))
		}
		if n == 0 {
			return Planned{}, protocol.Errorf(kerr.StreamsInvalidTopology, "No source topics found for subtopology %s", s.SubtopologyID)
		}
		if total += n; total > MaxTasks {
			return Planned{}, protocol.Errorf(kerr.StreamsInvalidTopology, "The topology comes to more than %d tasks.", MaxTasks)
		}
		tasks = append(tasks, int32(n))
		for _, t := range s.RepartitionSourceTopics {
			internal[t.Topic] = made(t, p.decided[t.Topic])
		}
		for _, t := range s.StateChangelogTopics {
			internal[t.Topic] = made(t, n)
		}
	}
	var missing []kmsg.TopicInfo
	for _, name := range slices.Sorted(maps.Keys(internal)) {
		switch t, n := internal[name], p.there(name); n {
		case int(t.NumPartitions):
		case 0:
			missing = append(missing, t)
		default:
			return Planned{Status: IncorrectlyPartitioned, Named: []string{name},
				Detail: fmt.Sprintf("Existing topic %s has different number of partitions: expected %d, found %d", name, t.NumPartitions, n)}, nil
		}
	}
	if len(missing) == 0 {
		return Planned{Tasks: tasks}, nil
	}
	names := make([]string, len(missing))
	for i := range missing {
		names[i] = missing[i].Topic
	}
	return Planned{Missing: missing, Status: MissingInternalTopics, Detail: "Internal topics are missing: " + some(names), Named: first(names)}, nil
}

// made is an internal topic as it is to be made.
func made(t kmsg.TopicInfo, partitions int) kmsg.TopicInfo {
	t.NumPartitions = int32(partitions)
	if t.ReplicationFactor == 0 {
		t.ReplicationFactor = -1
	}
	return t
}

// some names the first of so many topics.
func some(names []string) string {
	named := first(names)
	if len(named) == len(names) {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(named, ", "), len(names)-len(named))
}

// first are the topics that some names.
func first(names []string) []string { return slices.Clone(names[:min(len(names), 3)]) }
