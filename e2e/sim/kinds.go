package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	raftpartition "github.com/troupe-mq/troupe/raft/partition"
)

// Kind is a sort of world: how many machines it may have, how its nodes are set, and which clients
// live in it.
type Kind struct {
	Name string
	Text string // one line, for people

	fewest, most int // nodes; how many is drawn
	// most replicas of a topic, drawn below it; 0 is three, or as many as there are nodes
	replicas int
	all      bool      // every node has a replica
	faults   []trouble // that are drawn; everyFault if nil
	memory   int64     // of each node; 0: not known, and nothing is refused for lack of it
	settings map[string]string
	topics   []clients.TopicPlan // beside the main one
	young    bool                // clients come while it forms, and nodes end
	// an operator moves replicas all the time, of topics that nobody writes to, too
	restless  bool
	steady    bool // nobody sets clocks: what is done by time can be checked
	commits   bool // groups count on their offsets, beside those of every world
	transacts bool // programs work in transactions
	crew      []role
}

// role is a client of a world.
type role struct {
	name string
	do   func(*clients.Client)
}

// Kinds are all sorts of worlds. A seed draws one, but for the undrawn, unless Options name it.
var Kinds = []Kind{
	{
		Name: "plain", Text: "three nodes under every fault there is; a few clients of every sort", fewest: 3, most: 3,
		crew: everyday,
	},
	{
		Name: "five", Text: "five replicas of everything, with slow disks and elections that go wrong half way", fewest: 5, most: 5, all: true,
		faults: votingFaults, crew: everyday,
	},
	{
		Name: "many", Text: "hundreds of consumer groups and producers, whose offsets expire", fewest: 3, most: 3, steady: true,
		settings: map[string]string{"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000"},
		crew:     append([]role{{"groups-a", clients.RunManyGroups}, {"groups-b", clients.RunManyGroups}, {"groups-c", clients.RunManyGroups}, {"producers", clients.RunManyProducers}}, everyday...),
	},
	{
		Name: "large", Text: "batches, groups and metadata of the sizes at which something changes", fewest: 3, most: 3,
		topics: []clients.TopicPlan{{Name: clients.LargeTopic, Partitions: 1, Apart: true, Configs: map[string]string{"max.message.bytes": strconv.Itoa(raftpartition.MaxBatchBytes)}}},
		crew:   append([]role{{"large", clients.RunLargeProducer}, {"groups", clients.RunManyGroups}}, everyday...),
	},
	{
		Name: "young", Text: "clients that have topics created while the cluster forms and its nodes come and go", fewest: 3, most: 5, young: true,
		settings: map[string]string{"auto.create.topics.enable": "true"}, crew: everyday,
	},
	{
		Name: "moved", Text: "replicas that are moved all the time, of idle topics too, while nodes end and leaderships go round", fewest: 3, most: 5, restless: true,
		topics: []clients.TopicPlan{{Name: "idle", Partitions: clients.MainPartitions}}, faults: movingFaults, crew: everyday,
	},
	{
		Name: "logs", Text: "topics that are compacted and whose records are deleted by age, and readers to the end", fewest: 3, most: 5, replicas: 3,
		settings: logsSettings, topics: logsTopics, steady: true,
		crew: append([]role{{"keyed-a", clients.RunKeyedProducer}, {"keyed-b", clients.RunKeyedProducer}, {"end", clients.RunReadToEndConsumer}}, everyday...),
	},
	{
		Name: "wide", Text: "one to seven nodes, topics of one to five replicas", fewest: 1, most: 7, replicas: 5,
		crew: everyday,
	},
	{
		Name: "transactions", Text: "programs that consume, transform and produce in transactions, by both versions of them, and die", fewest: 3, most: 3,
		transacts: true, topics: []clients.TopicPlan{clients.CopiesPlan},
		crew: append([]role{
			{"txn-a", clients.Transact}, {"txn-b", clients.Transact}, {"txn-c", clients.Transact}, {"txn-d", clients.Transact}, {"committed", clients.RunReadCommittedConsumer},
		}, everyday...),
	},
	{
		Name: "shares", Text: "a share group whose jobs are for now or for later, and are done, given back, or given up with a dead letter", fewest: 3, most: 3, steady: true,
		settings: clients.JobsSettings, topics: clients.JobsPlans,
		crew: append([]role{{"jobs", clients.RunJobProducer}, {"sharer-a", clients.RunShareConsumer}, {"sharer-b", clients.RunShareConsumer}, {"sharer-c", clients.RunShareConsumer}}, everyday...),
	},
	{
		Name: "streams", Text: "an application of the streams protocol, whose workers come, go and vanish", fewest: 3, most: 3, steady: true,
		settings: clients.WorkSettings, topics: []clients.TopicPlan{clients.WorkPlan},
		crew: append([]role{{"worker-a", clients.Worker}, {"worker-b", clients.Worker}, {"worker-c", clients.Worker}, {"worker-d", clients.Worker}}, everyday...),
	},
	{
		Name: "scant", Text: "nodes with hardly any memory: groups, producers and followers' entries are refused until there is room", fewest: 3, most: 3, steady: true,
		memory: scantMemory, settings: map[string]string{"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000"},
		topics: []clients.TopicPlan{{Name: clients.LargeTopic, Partitions: 1, Apart: true, Configs: map[string]string{"max.message.bytes": strconv.Itoa(raftpartition.MaxBatchBytes)}}},
		crew:   append([]role{{"groups-a", clients.RunManyGroups}, {"groups-b", clients.RunManyGroups}, {"producers", clients.RunManyProducers}, {"large", clients.RunLargeProducer}}, everyday...),
	},
	{
		Name: "rush", Text: "a crowd whose transactions begin at the same moments, and write to all partitions at once", fewest: 3, most: 3,
		transacts: true, topics: []clients.TopicPlan{clients.CopiesPlan},
		settings: map[string]string{"transaction.marker.linger.ms": "20"},
		crew:     append(crowdOf(12, "rush", clients.RunBurstTransactions), role{"committed", clients.RunReadCommittedConsumer}, role{"admin", clients.RunAdmin}),
	},
}

// crowdOf are so many clients that do the same.
func crowdOf(n int, name string, do func(*clients.Client)) (all []role) {
	for i := range n {
		all = append(all, role{fmt.Sprintf("%s-%c", name, 'a'+i), do})
	}
	return all
}

// scantMemory is so little that half of the groups of a scant world fit into their share, and one
// large batch fills that of entries which wait for the disk.
const scantMemory = 4 << 20

// The last kinds came later. One seed in newerOdds draws one of them, and the others are still the
// worlds that they were. Behind them are those that have to be asked for by name.
const (
	undrawn   = 1
	newer     = 4
	newerOdds = 4
)

// logsSettings have logs looked after often.
var logsSettings = map[string]string{"log.retention.check.interval.ms": "4000", "log.cleaner.backoff.ms": "2000"}

// logsTopics are topics whose old records are compacted, or deleted by age.
var logsTopics = []clients.TopicPlan{
	{Name: "keyed", Partitions: 2, Compacted: true, Configs: map[string]string{
		"cleanup.policy": "compact", "segment.ms": "3000", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "6000",
	}},
	{Name: "aged", Partitions: 1, Retention: 20 * time.Second, Configs: map[string]string{"retention.ms": "20000", "segment.ms": "3000"}},
}

// everyday are the clients of most worlds.
var everyday = []role{
	{"plain", clients.RunPlainProducer}, {"idem-a", clients.RunIdempotentProducer}, {"idem-b", clients.RunIdempotentProducer}, {"reader", clients.RunConsumer}, {"admin", clients.RunAdmin},
	{"member-a", clients.RunClassicGroupMember}, {"member-b", clients.RunClassicGroupMember}, {"java", clients.RunJavaConsumer},
}

// KindOf returns the kind of world of that name, the zero Kind for none. It errs if there is none
// of the name, to which "+" and a guest's may be added, for each that lives there beside all else.
func KindOf(name string) (Kind, error) {
	if name == "" {
		return Kind{}, nil
	}
	parts := strings.Split(name, "+")
	k, known := named(Kinds, parts[0])
	for _, of := range parts[1:] {
		g, is := named(guests, of)
		k, known = k.with(g), known && is
	}
	if !known {
		return Kind{}, fmt.Errorf("there is no world %q; there are: %s", name, KindNames())
	}
	return k, nil
}

func named(all []Kind, name string) (Kind, bool) {
	i := slices.IndexFunc(all, func(k Kind) bool { return k.Name == name })
	if i < 0 {
		return Kind{}, false
	}
	return all[i], true
}

// KindNames are the names of all kinds, in a line.
func KindNames() string {
	var names []string
	for _, k := range Kinds {
		names = append(names, k.Name)
	}
	return strings.Join(names, ", ")
}

// shape is what a seed makes of the options that leave it open: the kind of world, the number of
// nodes, and of replicas. It is drawn apart from all else, so that a world whose kind and size are
// given is the one that the seed alone makes of them.
func shape(o *world.Options) (k Kind, replicas int) {
	r := rand.New(rand.NewPCG(o.Seed, 0x7368617065))
	drawn, nodes, of := r.IntN(len(Kinds)-undrawn-newer), r.IntN(1<<16), r.IntN(1<<16)
	if late := rand.New(rand.NewPCG(o.Seed, 0x6e65776572)); late.IntN(newerOdds) == 0 {
		drawn = len(Kinds) - undrawn - 1 - late.IntN(newer)
	}
	if o.Operations > 0 {
		drawn = 0 // an operator's cluster is not the place for other trouble
	}
	if o.Scenario == "" {
		o.Scenario = Kinds[drawn].Name
		if transacts := r.IntN(besideOdds) == 0; o.Operations == 0 {
			o.Scenario += invited(o, transacts)
		}
	}
	k, err := KindOf(o.Scenario)
	if err != nil {
		panic(err)
	}
	if o.Nodes == 0 {
		o.Nodes = k.fewest + nodes%(k.most-k.fewest+1)
	}
	if k.all {
		return k, o.Nodes
	}
	if k.replicas == 0 {
		return k, min(3, o.Nodes)
	}
	return k, 1 + of%min(k.replicas, o.Nodes)
}

// robust reports whether every topic survives the loss of what one disk holds. In a world that is
// not, no disk is tampered with: what was on it was nowhere else.
func (w *scene) robust() bool { return w.Options.Nodes >= 3 && w.Replicas >= 3 }
