//go:build clients && root && linux

package clients

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

var (
	continuityTrials = flag.Int("trials", 3, "number of trials in each repeatable scenario of TestContinuity")
	onlyLibrary      = flag.String("library", "", "run TestContinuity with only this client library, such as franz-go")
)

const (
	autoCreateTopics = "auto.create.topics.enable"
	offsetsTopic     = "__consumer_offsets"

	continuityPartitions = 3
	// quietPeriod precedes each trial, so that it does not depend on the previous one. It exceeds the
	// clients' intervals for automatic commits, and twice franz-go's minimum metadata age: a refresh
	// can be delayed by that age, and then blocks the next for as long.
	quietPeriod = 11 * time.Second
	// operationTimeout limits each wait for the cluster.
	operationTimeout = 3 * time.Minute
)

// continuityScenario is an operation that applications should not notice.
type continuityScenario struct {
	name     string
	nodes    int // 3 if unset
	replicas int // 3 if unset
	settings map[string]string

	// prepare precedes each trial. Failures during it count, but stalls do not.
	prepare func(r *continuityRun, trial int)
	disturb func(r *continuityRun, trial int)
	once    bool // the scenario has one trial, regardless of -trials

	// troupeOnly is set if Kafka has no equivalent operation, so that no failure is accepted.
	troupeOnly bool
	// maySkip accepts skipped records from a consumer that also skips records on Kafka.
	maySkip bool
}

var continuityScenarios = []continuityScenario{
	{
		name: "rolling-restart",
		// This is Troupe's default. Kafka would return the leaderships after five minutes.
		settings: map[string]string{"leader.imbalance.check.interval.seconds": "1"},
		disturb: func(r *continuityRun, trial int) {
			r.restartNode(trial)
			r.waitForPreferredLeaders()
		},
	},
	{
		name:    "killed-node",
		prepare: (*continuityRun).restoreCluster,
		disturb: func(r *continuityRun, trial int) { r.nodeOfTrial(trial).Kill() },
	},
	{
		name:     "leadership-return",
		settings: map[string]string{"auto.leader.rebalance.enable": "false"},
		prepare:  (*continuityRun).restartNode,
		disturb:  func(r *continuityRun, _ int) { r.electPreferredLeaders() },
	},
	{
		name:    "move",
		nodes:   4,
		disturb: (*continuityRun).movePartitions,
	},
	{
		name:     "new-topic",
		settings: map[string]string{autoCreateTopics: "true", "num.partitions": fmt.Sprint(continuityPartitions)},
		disturb:  (*continuityRun).writeToNewTopics,
	},
	{
		name:    "recreated-topic",
		disturb: (*continuityRun).recreateTopics,
		once:    true,
		maySkip: true,
	},
	{
		name:       "recreated-partition",
		replicas:   1,
		prepare:    (*continuityRun).moveCoordinatorsToFirstNode,
		disturb:    (*continuityRun).recreatePartitions,
		once:       true,
		troupeOnly: true,
	},
}

// TestContinuity checks that clients with default settings neither fail nor skip records during
// restarts and topic changes, and measures their stalls. docs/bench/recovery.md describes the
// method and the flags.
func TestContinuity(t *testing.T) {
	java := newKafkaJVM(t, nil)
	flavor, libraries := measuredFlavor(java), selectLibraries(t, installContinuityLibraries(t, java))

	for _, s := range continuityScenarios {
		t.Run(s.name, func(t *testing.T) {
			if *recoveryOnKafka && s.troupeOnly {
				t.Skip("Kafka has no equivalent operation")
			}
			t.Parallel()

			r := &continuityRun{t: t, scenario: s, libraries: libraries}
			r.startCluster(flavor)
			r.startClients()

			trials := *continuityTrials
			if s.once {
				trials = 1
			}
			for trial := range trials {
				r.runTrial(trial)
			}

			column := continuityColumn{Trials: trials, LoadAverage: loadAverage(t), Results: r.traffic.results()}
			reportContinuity(t, flavor.Name(), s, column)
		})
	}
}

// selectLibraries applies the flag -library.
func selectLibraries(t *testing.T, all []continuityLibrary) []continuityLibrary {
	if *onlyLibrary == "" {
		return all
	}
	if *update {
		t.Fatal("-update would remove the other libraries from the tables; omit -library")
	}

	i := slices.IndexFunc(all, func(l continuityLibrary) bool { return l.name == *onlyLibrary })
	if i < 0 {
		t.Fatalf("unknown library %q; use a name from the tables in docs/bench/recovery.md", *onlyLibrary)
	}
	return all[i : i+1]
}

// continuityRun is the cluster and the clients of one scenario. Each library has its own topic.
type continuityRun struct {
	t         *testing.T
	scenario  continuityScenario
	libraries []continuityLibrary
	cluster   *cluster.Cluster
	traffic   *continuityTraffic
}

func (r *continuityRun) topics() (names []string) {
	for _, library := range r.libraries {
		names = append(names, library.name)
	}
	return names
}

func (r *continuityRun) startCluster(flavor cluster.Flavor) {
	options := []cluster.Option{cluster.WithFlavor(flavor), cluster.NoVerify()}
	for name, value := range r.scenario.settings {
		options = append(options, cluster.Set(name, value))
	}
	r.cluster = cluster.Start(r.t, cmp.Or(r.scenario.nodes, 3), options...)

	// A scenario can end while a node is down, which would fail the checks for an idle cluster.
	r.t.Cleanup(func() {
		for _, n := range r.cluster.Running() {
			n.Kill()
		}
	})

	if r.scenario.settings[autoCreateTopics] != "true" {
		r.createTopics()
	}
}

func (r *continuityRun) createTopics() {
	for _, topic := range r.topics() {
		r.cluster.CreateTopicAt(topic, r.assignment(0)...)
	}
}

// assignment places each partition on consecutive nodes. Partition 0 starts at the node with the
// index shift.
func (r *continuityRun) assignment(shift int) [][]int32 {
	nodes := r.cluster.Nodes
	partitions := make([][]int32, continuityPartitions)
	for p := range partitions {
		for i := range cmp.Or(r.scenario.replicas, 3) {
			partitions[p] = append(partitions[p], nodes[(shift+p+i)%len(nodes)].ID)
		}
	}
	return partitions
}

// startClients starts the producers and then the consumers, and waits until all make progress.
func (r *continuityRun) startClients() {
	r.traffic = startContinuityTraffic(r.t, r.cluster, r.libraries)
	r.traffic.startProducers()
	r.traffic.settle()

	// By default, a new group starts at the end of the log, so it need not receive earlier records.
	consumers := r.traffic.addConsumers("consumer")
	r.traffic.startConsumers(consumers)
	r.traffic.settle()
	r.traffic.expectLaterRecords(consumers)

	for row, result := range r.traffic.results() {
		if result.Stopped {
			r.t.Fatalf("%s made no progress before the first trial: %s", row, result.FirstError)
		}
	}
}

func (r *continuityRun) runTrial(trial int) {
	if r.scenario.prepare != nil {
		r.scenario.prepare(r, trial)
	}
	pace(r.t.Context(), quietPeriod)
	r.traffic.settle()

	r.t.Logf("trial %d starts at %s", trial, time.Now().Format(time.StampMilli))
	r.traffic.measureStalls(func() { r.scenario.disturb(r, trial) })
}

func (r *continuityRun) nodeOfTrial(trial int) *cluster.Node {
	return r.cluster.Nodes[trial%len(r.cluster.Nodes)]
}

// restartNode performs one step of a rolling restart.
func (r *continuityRun) restartNode(trial int) {
	n := r.nodeOfTrial(trial)
	n.Stop()
	n.Restart()
	r.waitInSync()
}

// restoreCluster restarts the node that the previous trial killed, and returns its leaderships.
func (r *continuityRun) restoreCluster(trial int) {
	if trial > 0 {
		r.nodeOfTrial(trial - 1).Restart()
		r.waitInSync()
		r.electPreferredLeaders()
	}
}

func (r *continuityRun) waitInSync() {
	for _, topic := range append(r.topics(), offsetsTopic) {
		r.cluster.WaitInSync(topic)
	}
}

func (r *continuityRun) electPreferredLeaders() {
	polltest.Within(r.t, operationTimeout, "elect the preferred leaders", func(ctx context.Context) error {
		results, err := r.cluster.Admin().ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
		for _, partitions := range results {
			for _, result := range partitions {
				if !errors.Is(result.Err, kerr.ElectionNotNeeded) {
					err = errors.Join(err, result.Err)
				}
			}
		}
		return err
	})
	r.waitForPreferredLeaders()
}

func (r *continuityRun) waitForPreferredLeaders() {
	r.waitForPartitions("the preferred leaders lead", func(p kmsg.MetadataResponseTopicPartition) bool {
		return p.Leader == p.Replicas[0]
	})
}

// waitForPartitions waits until the first node reports that all partitions meet a condition.
func (r *continuityRun) waitForPartitions(description string, ok func(kmsg.MetadataResponseTopicPartition) bool) {
	for _, topic := range r.topics() {
		polltest.Within(r.t, operationTimeout, description, func(ctx context.Context) error {
			metadata, err := r.cluster.Nodes[0].Topic(ctx, topic)
			for _, p := range metadata.Partitions {
				if !ok(p) {
					return fmt.Errorf("%s-%d has leader %d and replicas %v", topic, p.Partition, p.Leader, p.Replicas)
				}
			}
			return err
		})
	}
}

// movePartitions moves each partition from its leader to the node that has no replica.
func (r *continuityRun) movePartitions(trial int) {
	target := r.assignment(trial + 1)
	r.reassign(target, r.topics()...)

	r.waitForPartitions("the move completes", func(p kmsg.MetadataResponseTopicPartition) bool {
		return slices.Equal(p.Replicas, target[p.Partition])
	})
	r.waitForPreferredLeaders()
}

// moveCoordinatorsToFirstNode separates the loss of a partition from the loss of a coordinator,
// which the scenario killed-node covers.
func (r *continuityRun) moveCoordinatorsToFirstNode(int) {
	partitions := len(r.cluster.WaitLeaders(offsetsTopic))
	r.reassign(slices.Repeat([][]int32{{1, 2, 3}}, partitions), offsetsTopic)

	r.cluster.WaitTopic(offsetsTopic, "leaders on the first node", func(t kmsg.MetadataResponseTopic) error {
		for _, p := range t.Partitions {
			if p.Leader != 1 {
				return fmt.Errorf("partition %d has leader %d", p.Partition, p.Leader)
			}
		}
		return nil
	})
}

// reassign starts to move partition i of each topic to target[i].
func (r *continuityRun) reassign(target [][]int32, topics ...string) {
	var request kadm.AlterPartitionAssignmentsReq
	for _, topic := range topics {
		for p, replicas := range target {
			request.Assign(topic, int32(p), replicas)
		}
	}

	results, err := r.cluster.Admin().AlterPartitionAssignments(polltest.Context(r.t), request)
	if err := errors.Join(err, results.Error()); err != nil {
		r.t.Fatalf("reassign the partitions of %v: %v", topics, err)
	}
}

func (r *continuityRun) writeToNewTopics(trial int) { r.traffic.writeFromNewProducers(trial) }

// recreateTopics deletes and creates the topics while the clients stay open, as between two tests
// of an application.
func (r *continuityRun) recreateTopics(int) {
	r.traffic.whilePaused(func() {
		results, err := r.cluster.Admin().DeleteTopics(polltest.Context(r.t), r.topics()...)
		if err := errors.Join(err, results.Error()); err != nil {
			r.t.Fatalf("delete the topics: %v", err)
		}

		pace(r.t.Context(), time.Second) // The consumers' fetches fail in this time.
		r.createTopics()
	})
}

// recreatePartitions destroys the only replica of one partition per topic, and accepts the loss.
// In addition to the running consumers, a group resumes from offsets that it committed earlier.
func (r *continuityRun) recreatePartitions(int) {
	var resuming []*continuityClient
	r.traffic.whilePaused(func() {
		resuming = r.traffic.addConsumers("resuming consumer")
		r.traffic.expectLaterRecords(resuming)
		for _, c := range resuming {
			r.commitEndOffsets(c.name, c.topic)
		}

		lost := r.cluster.Node(3)
		lost.Kill()
		lost.Wipe()

		// The command rejects the loss of a node that was recently seen alive.
		polltest.Within(r.t, operationTimeout, "recreate the partitions", func(ctx context.Context) error {
			_, err := r.cluster.Node(1).RunAdminCommand(ctx, "cluster", "recover", "--lost=3", "--accept-data-loss")
			return err
		})
		for _, topic := range r.topics() {
			r.cluster.WaitLeaders(topic)
		}
	})

	// A consumer that resets its position to the end of the log skips the records of this period.
	pace(r.t.Context(), quietPeriod)
	r.traffic.startConsumers(resuming)
}

func (r *continuityRun) commitEndOffsets(group, topic string) {
	ctx, admin := polltest.Context(r.t), r.cluster.Admin()

	ends, err := admin.ListEndOffsets(ctx, topic)
	if err := errors.Join(err, ends.Error()); err != nil {
		r.t.Fatalf("list the end offsets of %s: %v", topic, err)
	}
	if err := admin.CommitAllOffsets(ctx, group, ends.Offsets()); err != nil {
		r.t.Fatalf("commit the offsets of %s: %v", group, err)
	}
}
