//go:build linux && root

package chaos

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

var (
	drillRounds = flag.Int("rounds", 0, "number of random rounds of TestRemediesRestoreService")
	drillScript = flag.String("incidents", "duplicate-address+lost-disk,full-disk+kill",
		"rounds of TestRemediesRestoreService if -rounds is 0")
)

// Topics of a drill. Partition i of unreplicatedTopic is on node i+1 when a round starts.
const (
	replicatedTopic   = "replicated"
	unreplicatedTopic = "unreplicated"
	movingTopic       = "moving" // one partition with one replica
)

var drillTopics = []string{replicatedTopic, unreplicatedTopic, movingTopic}

const (
	drillNodes = 3
	// drillInterval is the pause between the steps of the client and of the operator.
	drillInterval = 500 * time.Millisecond
)

// TestRemediesRestoreService injects mistakes and faults while a client uses every partition. If
// the client is blocked, the status must report a problem. An operator who follows only the printed
// remedies must restore service, without losing a record that still had a copy.
func TestRemediesRestoreService(t *testing.T) {
	hosts.Require(t)
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	rounds := planIncidents(random, *drillRounds)
	if *drillRounds == 0 {
		rounds = parseIncidents(t, random, *drillScript)
	}

	d := startDrill(t, random, polltest.LatencyBound(30*time.Second))
	for i, round := range rounds {
		d.logf("round %d: %v", i+1, round)
		d.runIncidents(round)
	}
}

// drill is a cluster with a client, in which incidents occur and are remedied.
type drill struct {
	*Run
	random  *rand.Rand // for the operator's choices, whose number depends on the timing
	started time.Time
	// patience is the time for which the client may be blocked without a reported problem, and for
	// which a printed command may fail.
	patience time.Duration

	members   []*cluster.Node
	machines  map[int32]*machineState // by node ID
	clusterID string
	client    *drillClient
	logged    map[string]bool // events that logOnce has logged

	placement   map[history.Partition][]int32 // replicas at the start of the round
	hasLostDisk bool                          // in this round
	losses      []permittedLoss
}

// permittedLoss describes the records of a partition that had no copy after a disk was lost.
type permittedLoss struct {
	partition  history.Partition
	fromOffset int64
	sentBefore time.Time
}

func startDrill(t *testing.T, random *rand.Rand, patience time.Duration) *drill {
	d := &drill{
		random:   random,
		started:  time.Now(),
		patience: patience,
		machines: map[int32]*machineState{},
		logged:   map[string]bool{},
	}
	d.Run = startTest(t, Config{
		Nodes:    drillNodes,
		Settings: map[string]string{"offsets.topic.replication.factor": "1"},
		args:     []string{fmt.Sprint("--rebuild.bytes.per.second=", copyBytesPerSecond)},
	})
	d.members = slices.Clone(d.Cluster.Nodes)
	for _, n := range d.members {
		d.machines[n.ID] = &machineState{}
	}

	status, err := d.node(1).Health(t.Context())
	d.must("read the cluster ID", err)
	d.clusterID = status.ClusterID

	d.Cluster.CreateTopic(replicatedTopic, drillNodes, replicas)
	d.Cluster.CreateTopicAt(unreplicatedTopic, []int32{1}, []int32{2}, []int32{3})
	d.Cluster.CreateTopicAt(movingTopic, []int32{1})
	d.client = startDrillClient(t, d.Cluster)
	d.awaitService()
	return d
}

func (d *drill) logf(format string, args ...any) {
	d.t.Helper()
	d.t.Logf("%4.0fs %s", time.Since(d.started).Seconds(), fmt.Sprintf(format, args...))
}

// logOnce logs the first occurrence of an event that can repeat with every status.
func (d *drill) logOnce(event, details string) {
	d.t.Helper()
	if !d.logged[event] {
		d.logged[event] = true
		d.logf("%s", strings.TrimSpace(event+"\n"+details))
	}
}

// runIncidents injects all incidents of a round before it applies any remedy.
func (d *drill) runIncidents(round []incident) {
	d.restorePlacement()
	d.hasLostDisk = false

	// An incident can prevent the preparation of the next one.
	var injections []func()
	for _, x := range round {
		injections = append(injections, x.kind.prepare(d, x))
	}
	for _, inject := range injections {
		inject()
	}

	d.awaitService()
	d.checkRecords()
}

// restorePlacement gives each node one unreplicated partition and one group coordinator, because a
// recovery recreates them on other nodes. It then records the placement.
func (d *drill) restorePlacement() {
	d.placement = map[history.Partition][]int32{}
	polltest.Eventually(d.t, "every node has its unreplicated partitions", func(ctx context.Context) error {
		topics, err := d.Cluster.Admin().ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}

		var errs []error
		for name, topic := range topics {
			for index, p := range topic.Partitions {
				d.placement[history.Partition{Topic: name, Index: index}] = p.Replicas
				isUnreplicated := name == unreplicatedTopic || name == metadata.ConsumerOffsets
				if isUnreplicated && !slices.Equal(p.Replicas, []int32{index + 1}) {
					errs = append(errs, fmt.Errorf("%s-%d is on %v", name, index, p.Replicas),
						d.movePartition(ctx, name, index, index+1))
				}
			}
		}
		return errors.Join(errs...)
	})
	d.awaitService()

	// Any node can be the survivor of a lost majority, whose metadata must have this placement.
	d.Cluster.WaitMetadata()
}

func (d *drill) movePartition(ctx context.Context, topic string, partition, to int32) error {
	command := fmt.Sprintf("troupe topic move %s --partition %d --to %d", topic, partition, to)
	output, err := d.shell(ctx, d.node(1), command)
	if err != nil {
		return fmt.Errorf("move %s-%d: %w: %s", topic, partition, err, output)
	}
	return nil
}

// awaitService follows the printed remedies until no fault remains, every node reports a healthy
// cluster, and every activity of the client has succeeded since the last remedy.
func (d *drill) awaitService() {
	deadline := time.Now().Add(d.patience + polltest.HangTimeout)
	lastProblem := time.Now() // or the start, before which a problem may have been reported
	lastRemedy := time.Now()

	for ; ; <-time.After(drillInterval) {
		requested := time.Now()
		status := d.readStatus(d.pickObserver())
		if status.reportsProblem() {
			lastProblem = time.Now()
		}

		activity, lastSuccess := d.client.slowestActivity()
		if min(requested.Sub(lastSuccess), requested.Sub(lastProblem)) > d.patience {
			d.t.Fatalf("the client cannot %s for %s, but the status reports no problem:\n%s",
				activity, d.patience, status.text)
		}

		if d.followRemedies(status) {
			lastRemedy = time.Now()
			continue
		}

		pending := d.checkRestored(status)
		if pending == nil && lastSuccess.Before(lastRemedy) {
			pending = fmt.Errorf("the client cannot %s", activity)
		}
		if pending == nil {
			return
		}
		if time.Now().After(deadline) {
			d.t.Fatalf("the printed remedies do not restore service: %v\n%s", pending, status.text)
		}
	}
}

// checkRestored returns an error if a fault remains or any node reports unfinished work.
func (d *drill) checkRestored(status printedStatus) error {
	if !status.isSettled() {
		return errors.New("the status reports a problem")
	}

	for _, n := range d.members {
		if m := *d.machines[n.ID]; m != (machineState{}) || !n.Running() {
			return fmt.Errorf("node %d has an unrepaired fault: %+v", n.ID, m)
		}
		if s := d.readStatus(n); !s.isSettled() {
			return fmt.Errorf("node %d reports:\n%s", n.ID, s.text)
		}
	}
	return nil
}

// checkRecords verifies that each acknowledged record is at its offset, unless it lost every copy.
func (d *drill) checkRecords() {
	type position struct {
		partition history.Partition
		offset    int64
	}
	sends := d.client.rec.History().Sends
	stored := map[position]string{}
	for _, topic := range drillTopics {
		for _, r := range load.ReadAll(d.t, d.Cluster, topic) {
			stored[position{r.Partition, r.Offset}] = r.Value
		}
	}

	present, lost := 0, 0
	for _, s := range sends {
		covers := func(l permittedLoss) bool {
			return l.partition == s.Partition && s.Offset >= l.fromOffset && s.Invoked.Before(l.sentBefore)
		}
		switch got := stored[position{s.Partition, s.Offset}]; {
		case s.Outcome != history.Acked:
		case got == s.Value:
			present++
		case slices.ContainsFunc(d.losses, covers):
			lost++
		default:
			d.t.Fatalf("%s at offset %d contains %.20q, want the acknowledged record %.20q",
				s.Partition, s.Offset, got, s.Value)
		}
	}
	d.logf("service is restored: %d acknowledged records are present, and %d had no surviving copy", present, lost)
}

// planIncidents returns n rounds. Each kind starts a round before any kind starts another, and
// about half of the rounds have a second incident.
func planIncidents(random *rand.Rand, n int) (rounds [][]incident) {
	for len(rounds) < n {
		for _, i := range random.Perm(len(incidentKinds)) {
			first := incidentKinds[i]
			kinds := []*incidentKind{first}
			second := incidentKinds[random.IntN(len(incidentKinds))]
			if random.IntN(4) > 0 && canOverlap(first, second) {
				kinds = append(kinds, second)
			}
			rounds = append(rounds, assignNodes(random, kinds))
		}
	}
	return rounds[:n]
}

// parseIncidents returns the rounds of the -incidents flag.
func parseIncidents(t *testing.T, random *rand.Rand, script string) (rounds [][]incident) {
	for round := range strings.SplitSeq(script, ",") {
		var kinds []*incidentKind
		for name := range strings.SplitSeq(round, "+") {
			i := slices.IndexFunc(incidentKinds, func(k *incidentKind) bool { return k.name == name })
			if i < 0 {
				t.Fatalf("-incidents: unknown incident %q, want one of %v", name, incidentKinds)
			}
			kinds = append(kinds, incidentKinds[i])
		}

		if len(kinds) > 2 || len(kinds) == 2 && !canOverlap(kinds[0], kinds[1]) {
			t.Fatalf("-incidents: %q cannot overlap", round)
		}
		rounds = append(rounds, assignNodes(random, kinds))
	}
	return rounds
}

// assignNodes gives each incident its own node, and sorts the incidents in the order of injection.
func assignNodes(random *rand.Rand, kinds []*incidentKind) (round []incident) {
	nodes := shuffledNodes(random, drillNodes)
	for _, kind := range incidentKinds {
		if slices.Contains(kinds, kind) {
			i := len(round)
			round = append(round, incident{kind: kind, node: nodes[i], other: nodes[i+1], variant: random.IntN(2) == 1})
		}
	}
	return round
}
