package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/combined"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	raftpartition "github.com/troupe-mq/troupe/raft/partition"
)

// Scenario defines the cluster size, broker settings, faults and workloads of a simulation.
type Scenario struct {
	Name        string
	Description string // one-line summary

	minNodes, maxNodes int           // range of the random cluster size
	sizes              []int         // if set, consecutive seeds cycle through these sizes instead
	racks              int           // see World.Racks
	duration           time.Duration // default of Options.Duration
	// maxReplicas bounds the random replication factor. Zero selects min(3, nodes).
	maxReplicas     int
	replicateToAll  bool        // every node has a replica
	faults          []faultType // nil selects the default distribution
	memory          int64       // bytes per node; 0 disables memory limits
	bulkLaneBytes   int64       // see World.BulkLaneBytes
	settings        map[string]string
	topicDefaults   map[string]string   // settings of all uncompacted topics
	topics          []clients.TopicPlan // in addition to the main topic
	bootstrapFaults bool                // run clients and crash nodes during bootstrap
	// frequentReassignment continually moves replicas, including those of idle topics.
	frequentReassignment bool
	noClockJumps         bool // allows time-based behavior to be verified
	needsOffsets         bool // the workload requires committed offsets to be retained
	transactional        bool // the workload includes transactions
	persistentFaults     bool // inject one fault at a time and check liveness while it lasts
	healthFaults         bool // like persistentFaults, with the faults of health.go
	moveActions          bool // run the operator actions of moves.go instead of faults
	slowLinks            bool // run an episode of slow_links.go instead of faults and workloads
	latentDamage         bool // replicas are damaged, so no operation may lower the replication factor
	registry             bool // nodes run the schema registry
	workloads            []workload

	// run, if set, replaces the workloads, faults and checks. It returns Report.Outcomes.
	run    func(*world.World) map[string]int
	actors []string // the parts of run that Options.Exclude can omit
}

// workload is a named client function.
type workload struct {
	name string
	run  func(*clients.Client)
}

// Scenarios lists all scenarios. The seed selects one unless Options.Scenario is set, so the order
// is significant.
var Scenarios = []Scenario{
	{
		Name: "basic", Description: "three nodes with all fault types and the default clients", minNodes: 3,
		maxNodes:  3,
		workloads: defaultWorkloads,
	},
	{
		Name: "five-replicas", Description: "replication factor 5, with slow disks and interrupted elections",
		minNodes: 5, maxNodes: 5, replicateToAll: true,
		faults: electionFaults, workloads: defaultWorkloads,
	},
	{
		Name: "many-groups", Description: "hundreds of consumer groups with expiring offsets, and many producers",
		minNodes: 3, maxNodes: 3, noClockJumps: true,
		settings: map[string]string{"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000"},
		workloads: append([]workload{
			{"groups-a", clients.RunManyGroups}, {"groups-b", clients.RunManyGroups},
			{"groups-c", clients.RunManyGroups}, {"producers", clients.RunManyProducers},
		}, defaultWorkloads...),
	},
	{
		Name: "large", Description: "batches, group names and metadata near their size limits", minNodes: 3,
		maxNodes: 3,
		topics: []clients.TopicPlan{
			{
				Name:       clients.LargeTopic,
				Partitions: 1,
				Dedicated:  true,
				Configs:    map[string]string{"max.message.bytes": strconv.Itoa(raftpartition.MaxBatchBytes)},
			},
		},
		workloads: append([]workload{{"large", clients.RunLargeProducer}, {"groups", clients.RunManyGroups}},
			defaultWorkloads...),
	},
	{
		Name: "bootstrap", Description: "automatic topic creation and node crashes during cluster bootstrap",
		minNodes: 3, maxNodes: 5, bootstrapFaults: true,
		settings: map[string]string{"auto.create.topics.enable": "true"}, workloads: defaultWorkloads,
	},
	{
		Name:        "reassignment",
		Description: "continuous reassignment of active and idle partitions, with crashes and leadership transfers",
		minNodes:    3, maxNodes: 5, frequentReassignment: true,
		topics: []clients.TopicPlan{{Name: "idle", Partitions: clients.MainPartitions}}, faults: reassignmentFaults,
		workloads: defaultWorkloads,
	},
	{
		Name: "compaction", Description: "log compaction and time-based retention, with consumers that read to the end",
		minNodes: 3, maxNodes: 5, maxReplicas: 3,
		settings: compactionSettings, topics: compactionTopics, noClockJumps: true,
		workloads: append([]workload{
			{"keyed-a", clients.RunKeyedProducer}, {"keyed-b", clients.RunKeyedProducer},
			{"end", clients.RunReadToEndConsumer},
		}, defaultWorkloads...),
	},
	{
		Name: "variable-size", Description: "one to seven nodes with replication factors from 1 to 5", minNodes: 1,
		maxNodes: 7, maxReplicas: 5, bulkLaneBytes: 256, // frequently reorders group commits
		workloads: defaultWorkloads,
	},
	{
		Name:        "transactions",
		Description: "crashing consume-transform-produce clients that use both transaction versions", minNodes: 3,
		maxNodes:      3,
		transactional: true, topics: []clients.TopicPlan{clients.CopiesPlan},
		workloads: append([]workload{
			{"txn-a", clients.RunTransactions}, {"txn-b", clients.RunTransactions}, {"txn-c", clients.RunTransactions},
			{"txn-d", clients.RunTransactions}, {"committed", clients.RunReadCommittedConsumer},
		}, defaultWorkloads...),
	},
	{
		Name: "shares", Description: "a share group with delayed delivery, releases and dead-letter records",
		minNodes: 3, maxNodes: 3, noClockJumps: true,
		settings: clients.JobsSettings, topics: clients.JobsPlans,
		workloads: append([]workload{
			{"jobs", clients.RunJobProducer}, {"sharer-a", clients.RunShareConsumer},
			{"sharer-b", clients.RunShareConsumer}, {"sharer-c", clients.RunShareConsumer},
			{"dlq-toggler", clients.RunDeadLetterToggler},
		}, defaultWorkloads...),
	},
	{
		Name: "streams", Description: "a streams group whose members join, leave and crash", minNodes: 3, maxNodes: 3,
		noClockJumps: true,
		settings:     clients.StreamsSettings, topics: []clients.TopicPlan{clients.StreamsPlan},
		workloads: append([]workload{
			{"worker-a", clients.RunStreamsMember}, {"worker-b", clients.RunStreamsMember},
			{"worker-c", clients.RunStreamsMember}, {"worker-d", clients.RunStreamsMember},
		}, defaultWorkloads...),
	},
	{
		Name: "low-memory", Description: "memory limits that reject groups, producers and replicated entries",
		minNodes: 3, maxNodes: 3, noClockJumps: true,
		memory: lowMemoryBytes, settings: map[string]string{
			"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000",
		},
		topics: []clients.TopicPlan{
			{
				Name:       clients.LargeTopic,
				Partitions: 1,
				Dedicated:  true,
				Configs:    map[string]string{"max.message.bytes": strconv.Itoa(raftpartition.MaxBatchBytes)},
			},
		},
		workloads: append([]workload{
			{"groups-a", clients.RunManyGroups}, {"groups-b", clients.RunManyGroups},
			{"producers", clients.RunManyProducers}, {"large", clients.RunLargeProducer},
		}, defaultWorkloads...),
	},
	{
		Name: "transaction-burst", Description: "many simultaneous transactions that each write to all partitions",
		minNodes: 3, maxNodes: 3,
		transactional: true, topics: []clients.TopicPlan{clients.CopiesPlan},
		workloads: append(repeatWorkload(12, "rush", clients.RunBurstTransactions),
			workload{"committed", clients.RunReadCommittedConsumer}, workload{"admin", clients.RunAdmin}),
	},
	{
		Name: "liveness", Description: "one persistent fault at a time, during which writes must resume",
		minNodes: 3, maxNodes: 5, persistentFaults: true, topics: []clients.TopicPlan{clients.ProbePlan},
		settings:  map[string]string{"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3"},
		workloads: defaultWorkloads,
	},
	{
		Name: "min-isr", Description: "writes with acks=all that must be durable on every replica",
		minNodes: 3, maxNodes: 5, replicateToAll: true,
		settings:      map[string]string{"replica.lag.time.max.ms": "5000"},
		topicDefaults: map[string]string{"min.insync.replicas": "5"},
		workloads:     append(repeatWorkload(8, "slow", clients.RunSlowIdempotentProducer), defaultWorkloads...),
	},
	{
		Name: "producer-crowd", Description: "more new idempotent producers than a replica tracks rejections for",
		minNodes: 3, maxNodes: 3, duration: time.Minute,
		settings:      map[string]string{"replica.lag.time.max.ms": "2000"},
		topicDefaults: map[string]string{"min.insync.replicas": "3"},
		topics:        []clients.TopicPlan{clients.CrowdPlan},
		workloads:     []workload{{"crowd", clients.RunProducerCrowd}},
	},
	healthScenario,
	movesScenario,
	slowLinksScenario,
	tieredScenario,
	tieredChangesScenario(),
	{
		Name: "combined", Description: "two clusters and a bucket with tiering, backups, disk copies and mirroring",
		minNodes: 1, maxNodes: 3, run: combined.Run, actors: combined.ActorNames(),
	},
	{
		Name: "aging", Description: "half a year of applications and operators with default settings",
		sizes: []int{5, 3}, duration: 180 * 24 * time.Hour, run: combined.RunAging, actors: combined.AgingActorNames(),
	},
	registryScenario,
	damageScenario,
	{
		Name: "combined-schemas", Description: "the combined scenario with a schema for every record",
		minNodes: 1, maxNodes: 3, run: combined.RunWithSchemas, actors: combined.SchemaActorNames(),
	},
	pausedDiskScenario,
}

// repeatWorkload returns n identical workloads with distinct names.
func repeatWorkload(n int, name string, do func(*clients.Client)) (all []workload) {
	for i := range n {
		all = append(all, workload{fmt.Sprintf("%s-%c", name, 'a'+i), do})
	}
	return all
}

// lowMemoryBytes lets only half of the scenario's groups fit in their budget, and one large batch
// fill the budget for unwritten entries.
const lowMemoryBytes = 4 << 20

// Scenarios ends with the newer scenarios, followed by those that must be requested by name. One in
// newerScenarioOneIn seeds selects a newer scenario; other seeds retain their original scenario.
const (
	explicitOnlyScenarios = 15
	newerScenarios        = 4
	newerScenarioOneIn    = 4
)

// compactionSettings runs retention and compaction frequently.
var compactionSettings = map[string]string{"log.retention.check.interval.ms": "4000", "log.cleaner.backoff.ms": "2000"}

// compactionTopics has one compacted topic and one with time-based retention.
var compactionTopics = []clients.TopicPlan{
	{Name: "keyed", Partitions: 2, Compacted: true, Configs: map[string]string{
		"cleanup.policy": "compact", "segment.ms": "3000", "min.cleanable.dirty.ratio": "0",
		"delete.retention.ms": "6000",
	}},
	{
		Name:       "aged",
		Partitions: 1,
		Retention:  20 * time.Second,
		Configs:    map[string]string{"retention.ms": "20000", "segment.ms": "3000"},
	},
}

// defaultWorkloads are the clients of most scenarios.
var defaultWorkloads = []workload{
	{"plain", clients.RunPlainProducer}, {"idem-a", clients.RunIdempotentProducer},
	{"idem-b", clients.RunIdempotentProducer}, {"reader", clients.RunConsumer}, {"admin", clients.RunAdmin},
	{"member-a", clients.RunClassicGroupMember}, {"member-b", clients.RunClassicGroupMember},
	{"java", clients.RunJavaConsumer},
}

// ParseScenario resolves a name of the form "scenario[+addon...]". An empty name returns the zero
// Scenario.
func ParseScenario(name string) (Scenario, error) {
	if name == "" {
		return Scenario{}, nil
	}

	parts := strings.Split(name, "+")
	scenario, known := findScenario(Scenarios, parts[0])
	for _, addon := range parts[1:] {
		g, found := findScenario(addons, addon)
		scenario = scenario.withAddon(g)
		known = known && found
	}

	if !known {
		return Scenario{}, fmt.Errorf("unknown scenario %q; valid scenarios: %s", name, ScenarioNames())
	}
	return scenario, nil
}

func findScenario(all []Scenario, name string) (Scenario, bool) {
	i := slices.IndexFunc(all, func(k Scenario) bool { return k.Name == name })
	if i < 0 {
		return Scenario{}, false
	}
	return all[i], true
}

// ScenarioNames returns a comma-separated list of scenario names.
func ScenarioNames() string {
	var names []string
	for _, k := range Scenarios {
		names = append(names, k.Name)
	}
	return strings.Join(names, ", ")
}

// resolveScenario derives the replication factor and any unset scenario and node count from the
// seed. It uses separate generators, so passing the resolved values explicitly reproduces the same
// run.
func resolveScenario(o *world.Options) (scenario Scenario, replicas int) {
	r := rand.New(rand.NewPCG(o.Seed, 0x7368617065))
	randomScenarios := len(Scenarios) - explicitOnlyScenarios
	index := r.IntN(randomScenarios - newerScenarios)
	nodeDraw := r.IntN(1 << 16)
	replicaDraw := r.IntN(1 << 16)

	if late := rand.New(rand.NewPCG(o.Seed, 0x6e65776572)); late.IntN(newerScenarioOneIn) == 0 {
		index = randomScenarios - 1 - late.IntN(newerScenarios)
	}
	if o.Operations > 0 {
		index = 0 // operation runs use the basic scenario
	}

	if o.Scenario == "" {
		o.Scenario = Scenarios[index].Name
		if transacts := r.IntN(addonOneIn) == 0; o.Operations == 0 {
			o.Scenario += randomAddonSuffix(o, transacts)
		}
	}

	scenario, err := ParseScenario(o.Scenario)
	if err != nil {
		panic(err)
	}

	o.Duration = cmp.Or(o.Duration, scenario.duration)
	if o.Nodes == 0 && scenario.sizes != nil {
		o.Nodes = scenario.sizes[o.Seed%uint64(len(scenario.sizes))]
	} else if o.Nodes == 0 {
		o.Nodes = scenario.minNodes + nodeDraw%(scenario.maxNodes-scenario.minNodes+1)
	}

	if scenario.replicateToAll {
		return scenario, o.Nodes
	}
	if scenario.maxReplicas == 0 {
		return scenario, min(3, o.Nodes)
	}
	return scenario, 1 + replicaDraw%min(scenario.maxReplicas, o.Nodes)
}

// toleratesDiskLoss reports whether every topic survives the loss of one disk. Corruption is
// injected only if it does.
func (sim *simulation) toleratesDiskLoss() bool { return sim.Options.Nodes >= 3 && sim.Replicas >= 3 }
