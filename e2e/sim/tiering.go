package sim

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// tieredScenario tiers every uncompacted topic, including those of add-ons. Segments are tiny, so
// that manifests have pages and most reads are remote.
var tieredScenario = Scenario{
	Name: "tiered", Description: "tiered topics with transactions, retention and object store faults",
	minNodes: 3, maxNodes: 4, transactional: true, noClockJumps: true,
	faults: slices.Concat(defaultFaults, slices.Repeat([]faultType{faultBucket}, 8)),
	settings: map[string]string{
		"object.store.url": "sim://bucket", "object.store.request.timeout.ms": "3000",
		"remote.log.manager.task.interval.ms": "1000", "remote.list.offsets.request.timeout.ms": "3000",
		"log.retention.check.interval.ms": "4000",
	},
	topicDefaults: map[string]string{
		"remote.storage.enable": "true", "local.retention.ms": "1", "segment.ms": "1000", "segment.bytes": "400",
	},
	topics: []clients.TopicPlan{
		clients.CopiesPlan,
		{Name: "aged", Partitions: 1, Retention: 40 * time.Second, Configs: map[string]string{"retention.ms": "40000"}},
	},
	workloads: append([]workload{
		{"txn-a", clients.RunTransactions}, {"txn-b", clients.RunTransactions},
		{"committed", clients.RunReadCommittedConsumer},
	}, defaultWorkloads...),
}

// tieredChangesScenario adds clock jumps, holds and the disabling of tiering. It is separate
// because these faults suspend local retention and object deletion.
func tieredChangesScenario() Scenario {
	s := tieredScenario
	s.Name = "tiered-changes"
	s.Description = "tiered topics with clock jumps, holds and disabled tiering"
	s.noClockJumps = false
	s.faults = slices.Concat(s.faults, slices.Repeat([]faultType{faultHold}, 4))
	s.topics = append(slices.Clone(s.topics), clients.ToggledPlan)
	s.workloads = append(slices.Clone(s.workloads), workload{"toggler", clients.RunTieringToggler})
	return s
}

const holdOwner = "other-cluster"

// holdFault holds all objects on behalf of another cluster. The objects that are uploaded and
// committed in the first half of the period must exist at its end.
func holdFault(id int, d time.Duration) Fault {
	ctx := context.Background()
	name := fmt.Sprint(id)
	var protected []string
	return Fault{
		Description: "another cluster holds all objects", Duration: d,
		begin: func(w *simulation) {
			_ = tiering.PutHold(ctx, w.Bucket, holdOwner, name, []tiering.Hold{{To: math.MaxInt64}}) // cannot fail
			older := w.Bucket.Objects("")
			w.After(d/2, func() {
				protected = slices.DeleteFunc(w.manifestKeys(), func(key string) bool {
					return !w.Bucket.Has(key) ||
						slices.ContainsFunc(older, func(o objstore.Object) bool { return o.Key == key })
				})
			})
		},
		end: func(w *simulation) {
			for _, key := range protected {
				if !w.Bucket.Has(key) {
					w.ReportViolation(world.NoDataLoss, "object %s was deleted despite a hold", key)
				}
			}
			protected = nil
			_ = tiering.DeleteHold(ctx, w.Bucket, holdOwner, name)
		},
	}
}

// manifestKeys returns the keys in the manifests of all running replicas.
func (sim *simulation) manifestKeys() (keys []string) {
	for _, m := range sim.RunningMachines() {
		if m.Process.Node == nil {
			continue
		}
		for _, id := range slices.Sorted(maps.Keys(m.Process.Node.Image().RaftGroups)) {
			if ref := m.Process.Node.Replica(id); ref != nil {
				for _, r := range ref.View().Remote() {
					keys = append(keys, r.Key)
				}
			}
		}
	}
	return keys
}

func bucketFault(permille int, d time.Duration) Fault {
	return Fault{
		Description: fmt.Sprintf("%d of 1000 object store requests fail or stall", permille),
		Duration:    d,
		begin:       func(w *simulation) { w.Bucket.FaultPermille = permille },
		end:         func(w *simulation) { w.Bucket.FaultPermille = 0 },
	}
}

// healBucket ends the request faults and releases the holds of holdFault.
func (sim *simulation) healBucket() {
	sim.Bucket.FaultPermille = 0
	for _, o := range sim.Bucket.Objects(tiering.HoldsDir(holdOwner)) {
		_ = sim.Bucket.Delete(context.Background(), o.Key) // cannot fail
	}
}

// checkBucket verifies that all records are uploaded, all garbage is deleted and requests cease.
func (sim *simulation) checkBucket() {
	if sim.scenario.topicDefaults["remote.storage.enable"] == "" {
		return
	}

	const quietPeriod = 15 * time.Second
	for deadline := sim.Now.Plus(3 * clients.ConvergenceTimeout); !sim.Stopped; {
		before := sim.Bucket.Requests
		sim.Run(sim.Now.Plus(quietPeriod))

		reason := "the idle cluster continues to send object store requests"
		if sim.Bucket.Requests == before {
			reason = sim.describeBucketBacklog()
		}

		if reason == "" {
			return
		}
		if sim.Now > deadline {
			sim.ReportViolation(world.Converges, "%s", reason)
		}
	}
}

func (sim *simulation) describeBucketBacklog() string {
	image := sim.Image()
	referenced := make(map[string]bool)
	if id := image.BucketOwnerID(); id != image.ClusterID {
		return "the cluster mistook itself for a copy and uses the owner ID " + id
	}

	for _, id := range slices.Sorted(maps.Keys(image.RaftGroups)) {
		t := image.Topics[image.RaftGroups[id].Topic]
		for _, m := range sim.RunningMachines() {
			ref := m.Process.Node.Replica(id)
			if ref == nil || ref.View().Role != replica.Leader || t == nil || !t.Settings().Tier.Enabled {
				continue
			}

			v := ref.View()
			done := v.LocalStart()
			if !sim.scenario.noClockJumps { // Future timestamps delay local retention, but not uploads.
				done = max(done, v.Remote().End())
			}
			sim.ReadRemoteLog(v, referenced)
			if done < v.HighWatermark {
				return fmt.Sprintf("Raft group %d retains offsets %d-%d locally", id, done, v.HighWatermark)
			}
		}
	}

	for _, o := range sim.Bucket.Objects(remotelog.ClusterDir(image.ClusterID)) {
		if !referenced[o.Key] {
			return fmt.Sprintf("unreferenced object %s was not deleted", o.Key)
		}
	}
	return ""
}
