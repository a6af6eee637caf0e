package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/remotelog"
)

// tieredScenario tiers every uncompacted topic, including those of add-ons. Segments are tiny, so that manifests have
// pages and most reads are remote.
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

func bucketFault(permille int, d time.Duration) Fault {
	return Fault{
		Description: fmt.Sprintf("%d of 1000 object store requests fail or stall", permille),
		Duration:    d,
		begin:       func(w *simulation) { w.Bucket.FaultPermille = permille },
		end:         func(w *simulation) { w.Bucket.FaultPermille = 0 },
	}
}

// checkBucket verifies that all records are uploaded, all garbage is deleted and requests cease.
func (w *simulation) checkBucket() {
	if w.scenario.topicDefaults["remote.storage.enable"] == "" {
		return
	}
	const quietPeriod = 15 * time.Second
	for deadline := w.Now.Plus(3 * clients.ConvergenceTimeout); !w.Stopped; {
		before := w.Bucket.Requests
		w.Run(w.Now.Plus(quietPeriod))
		reason := "the idle cluster continues to send object store requests"
		if w.Bucket.Requests == before {
			reason = w.describeBucketBacklog()
		}
		if reason == "" {
			return
		}
		if w.Now > deadline {
			w.ReportViolation(world.Converges, "%s", reason)
		}
	}
}

func (w *simulation) describeBucketBacklog() string {
	image, referenced := w.Image(), make(map[string]bool)
	for _, id := range slices.Sorted(maps.Keys(image.RaftGroups)) {
		t := image.Topics[image.RaftGroups[id].Topic]
		for _, m := range w.RunningMachines() {
			ref := m.Process.Node.Replica(id)
			if ref == nil || ref.View().Role != replica.Leader || t == nil || !t.Settings().Tier.Enabled {
				continue
			}
			v := ref.View()
			if w.ReadRemoteLog(v, referenced); v.LocalStart() < v.HighWatermark {
				return fmt.Sprintf("Raft group %d retains offsets %d-%d locally", id, v.LocalStart(), v.HighWatermark)
			}
		}
	}
	for _, o := range w.Bucket.Objects(remotelog.ClusterDir(image.ClusterID)) {
		if !referenced[o.Key] {
			return fmt.Sprintf("unreferenced object %s was not deleted", o.Key)
		}
	}
	return ""
}
