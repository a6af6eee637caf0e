package topicadmin

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// cleanupValues contains the values from which the test selects, by topic setting.
var cleanupValues = map[string][]string{
	"cleanup.policy":        {"delete", "compact", "compact,delete", ""},
	"retention.ms":          {"10", "20", "30", "-1"},
	"retention.bytes":       {"10", "20", "30", "-1"},
	"delete.retention.ms":   {"10", "20", "30"},
	"min.compaction.lag.ms": {"10", "20", "30"},
}

// deletedRecords describes the sample records that a policy deletes. The samples lie between the
// limits in cleanupValues, and beyond the built-in defaults.
func deletedRecords(p partition.Policy) (all []string) {
	for _, n := range []int64{5, 15, 25, 35, 1 << 40} {
		for record, isDeleted := range map[string]bool{
			"a record of age %d":                 p.Delete && p.RetentionMS >= 0 && n > p.RetentionMS,
			"a record before %d bytes":           p.Delete && p.RetentionBytes >= 0 && n > p.RetentionBytes,
			"a superseded record of age %d":      p.Compact && n > p.MinLagMS,
			"a tombstone compacted %d ms before": p.Compact && n > p.TombstoneMS,
		} {
			if isDeleted {
				all = append(all, fmt.Sprintf(record, n))
			}
		}
	}
	return all
}

// protectionWalk applies random changes to a cluster. Each request goes to a random node.
type protectionWalk struct {
	t      *testing.T
	random *rand.Rand
	c      *fakeCluster
	nodes  map[metadata.NodeID]metadata.LocalConfig
	lastID metadata.NodeID
	// deletable contains the records that each protected topic may still delete.
	deletable map[string][]string
	// accepted counts the accepted changes of the overrides of protected topics.
	accepted int
}

func pick[T any](r *rand.Rand, all []T) T { return all[r.IntN(len(all))] }

func (w *protectionWalk) pickNode() metadata.NodeID {
	return pick(w.random, slices.Sorted(maps.Keys(w.nodes)))
}

// pickSettings returns about a quarter of the cleanup settings, with topic or broker names.
func (w *protectionWalk) pickSettings(isBroker bool) map[string]string {
	settings := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(cleanupValues)) {
		if w.random.IntN(4) > 0 {
			continue
		}
		value := pick(w.random, cleanupValues[name])
		if isBroker {
			name = configdef.Topic(name).Broker
		}
		settings[name] = value
	}
	return settings
}

// pickChange sets, deletes or replaces settings.
func (w *protectionWalk) pickChange(isBroker bool) metadata.AlterConfigs {
	change := metadata.AlterConfigs{Set: configdef.SetAll(w.pickSettings(isBroker))}
	switch w.random.IntN(3) {
	case 0:
		change.Replace = true
	case 1:
		for name := range change.Set {
			change.Set[name] = nil
		}
	}
	return change
}

// machineOn returns the cluster's metadata as a node with its current file resolves it.
func (w *protectionWalk) machineOn(id metadata.NodeID) *metadata.Machine {
	m := metadata.NewMachineForNode(w.nodes[id])
	if err := m.Restore(w.c.machine.Snapshot()); err != nil {
		w.t.Fatal(err)
	}
	return m
}

// restart gives the nodes the same new file.
func (w *protectionWalk) restart(ids ...metadata.NodeID) {
	file := strings.ReplaceAll(configdef.FormatPairs(w.pickSettings(true)), ", ", " ")
	for _, id := range ids {
		w.nodes[id] = w.c.restartWith(w.t, id, file)
	}
}

func (w *protectionWalk) changeDefaults() {
	change := w.pickChange(true)
	change.Node = new(pick(w.random, []metadata.NodeID{w.pickNode(), metadata.DefaultNode}))

	image := w.c.Image()
	after := metadata.MergeConfigs(image.NodeConfigs[*change.Node], change.Set, change.Replace)
	if err := image.CheckDefaultsRetainRecords(*change.Node, after); err != nil {
		w.t.Fatalf("a protected topic depends on a default: %v", err)
	}
	w.c.mustSubmit(w.t, metadata.Command{AlterConfigs: &change})
}

// changeMembers adds a node, gives a new node its first replica, or removes a new node.
func (w *protectionWalk) changeMembers() {
	id := w.pickNode()
	topic := w.c.Image().Topics[fmt.Sprint("on", id)]
	switch {
	case id <= 3 && len(w.nodes) < 5:
		w.lastID++
		w.restart(w.lastID)
	case id <= 3: // The initial members stay.
	case topic == nil:
		w.c.mustSubmit(w.t, metadata.Command{CreateTopic: &metadata.CreateTopic{
			Name: fmt.Sprint("on", id), ID: metadata.TopicID{2, byte(id)}, Placement: assignment{{id}},
		}})
	default:
		w.c.mustSubmit(w.t, metadata.Command{DeleteTopic: &metadata.DeleteTopic{ID: topic.ID}})
		w.c.mustSubmit(w.t, metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: id}})
		w.c.mustSubmit(w.t, metadata.Command{DrainNode: &metadata.DrainNode{Node: id}})
		w.c.mustSubmit(w.t, metadata.Command{RemoveNode: &metadata.RemoveNode{Node: id}})
		delete(w.nodes, id)
	}
}

// protect enables the protection like Troupe's tools or like another client. It may be rejected.
func (w *protectionWalk) protect(t *metadata.Topic) {
	configs := w.pickSettings(false)
	configs[configdef.DeletionProtection] = "true"
	intended := w.c.Image().WithConfigs(t, metadata.MergeConfigs(t.Configs, configdef.SetAll(configs), false))

	var err error
	if w.random.IntN(3) > 0 {
		err = SetConfigs(w.t.Context(), w.c, t, configs)
	} else {
		err = AlterConfigs(w.t.Context(), w.c, t, metadata.AlterConfigs{Set: configdef.SetAll(configs)}, false)
	}
	if err == nil {
		w.deletable[t.Name] = deletedRecords(intended.Settings().Policy)
	}
}

func (w *protectionWalk) changeTopic(t *metadata.Topic) {
	if !t.IsProtected() {
		w.protect(t)
		return
	}

	change := w.pickChange(false)
	change.Set[configdef.DeletionProtection] = new("true")
	if AlterConfigs(w.t.Context(), w.c, t, change, false) == nil {
		w.accepted++
	}
}

func (w *protectionWalk) step() {
	id := w.pickNode()
	w.c.local, w.c.machine = w.nodes[id], w.machineOn(id)

	switch w.random.IntN(8) {
	case 0:
		w.changeDefaults()
	case 1:
		w.restart(w.pickNode())
	case 2:
		w.restart(slices.Sorted(maps.Keys(w.nodes))...)
	case 3:
		w.changeMembers()
	default:
		w.changeTopic(w.c.Image().Topics[pick(w.random, []string{"t", "u", "v"})])
	}
}

// check fails if a node would delete a record that a protected topic has retained at any time.
func (w *protectionWalk) check(step int) {
	for id := range w.nodes {
		image := w.machineOn(id).Image()
		for name, deletable := range w.deletable {
			t := image.Topics[name]
			deleted := deletedRecords(t.Settings().Policy)
			for _, record := range deleted {
				if !slices.Contains(deletable, record) {
					w.t.Fatalf("step %d: node %d deletes %s from %s, which has %v", step, id, record, name, t.Configs)
				}
			}
			w.deletable[name] = deleted
		}
	}
}

func TestRandomChangesDeleteNoRecordOfProtectedTopic(t *testing.T) {
	const seeds, steps = 10, 60
	var protected, accepted int
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := &protectionWalk{
				t: t, random: rand.New(rand.NewPCG(seed, 0)), c: newFakeCluster(t, 3), lastID: 3,
				nodes: map[metadata.NodeID]metadata.LocalConfig{}, deletable: map[string][]string{},
			}
			w.restart(1, 2, 3)
			for _, name := range []string{"u", "v"} {
				assertKafkaError(t, "create", Ensure(t.Context(), w.c, name, w.pickSettings(false)), nil, "")
			}

			for step := range steps {
				w.step()
				w.check(step)
			}
			protected += len(w.deletable)
			accepted += w.accepted
		})
	}

	if !t.Failed() && (protected == 0 || accepted == 0) {
		t.Errorf("%d topics were protected and %d changes accepted, want some of both", protected, accepted)
	}
}
