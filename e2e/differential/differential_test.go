//go:build kafka

package differential

import (
	"flag"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

var (
	firstSeed    = flag.Uint64("seed", 1, "seed of the first sequence")
	sequences    = flag.Uint64("sequences", 300, "number of sequences")
	concurrency  = flag.Int("concurrency", 30, "number of sequences that run concurrently")
	stoppedNodes = flag.Int("stopped-nodes", 1, "number of registered nodes that are stopped; at least 1")
)

const (
	// Nodes 1 to runningNodes serve all requests.
	runningNodes = 3
	// A reassignment to stoppedNode remains in progress, so its state does not depend on timing.
	stoppedNode = runningNodes + 1
	// timeout limits each wait. It is long enough for an overloaded machine.
	timeout = time.Minute
)

// All subtests share one pair of clusters, and each has its own topic, group and transactional ID.
func TestBehaviorMatchesKafka(t *testing.T) {
	kafka, troupe := startKafka(t), startTroupe(t)
	var running sync.WaitGroup
	slots := make(chan struct{}, *concurrency)
	// The subtests mostly wait, and t.Parallel would limit them to the number of CPUs.
	start := func(name string, test func(*testing.T)) {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, test)
		})
	}
	for name, e := range effects {
		start("effect-troupe-"+name, func(t *testing.T) { e.check(t, troupe, name) })
		if !e.troupeOnly {
			start("effect-kafka-"+name, func(t *testing.T) { e.check(t, kafka, name) })
		}
	}
	for i := range *sequences {
		seed := *firstSeed + i
		start(fmt.Sprint("seed-", seed), func(t *testing.T) { runSequence(t, kafka, troupe, seed) })
	}
	running.Wait()
}

func startKafka(t *testing.T) *cluster.Cluster {
	// A single controller and long timeouts prevent failovers on an overloaded machine.
	return startCluster(t, cluster.Kafka{Jars: javatools.Jars(t)}, 1, settings{
		"broker.heartbeat.interval.ms":   "2000",
		"broker.session.timeout.ms":      "60000",
		"replica.lag.time.max.ms":        "60000",
		"replica.fetch.backoff.ms":       "100",
		"transaction.state.log.min.isr":  "1",
		"log.initial.task.delay.ms":      "0",
		"log.cleaner.dedupe.buffer.size": "2097152",
		"log.index.size.max.bytes":       "65536",
	})
}

func startTroupe(t *testing.T) *cluster.Cluster {
	return startCluster(t, cluster.Troupe{}, runningNodes, settings{
		"auto.replica.rebalance.enable":       "false",
		"object.store.url":                    "file://" + t.TempDir(),
		"remote.log.manager.task.interval.ms": "500",
		"replication.factor.raise.enable":     "false", // The sequences reassign down to two replicas.
	})
}

// startCluster starts all nodes, and stops those above runningNodes after they have registered.
func startCluster(t *testing.T, flavor cluster.Flavor, controllers int, overrides settings) *cluster.Cluster {
	options := []cluster.Option{
		cluster.WithFlavor(flavor),
		cluster.NoVerify(),
		// A new transaction coordinator can repeat a marker, which would shift the later offsets.
		cluster.Set("auto.leader.rebalance.enable", "false"),
		cluster.Set("log.retention.check.interval.ms", "500"),
		// The clusters would delete a group without offsets at different times.
		cluster.Set("offsets.retention.check.interval.ms", "86400000"),
		cluster.Set("log.cleaner.backoff.ms", "100"),
		cluster.Set("transaction.state.log.num.partitions", "3"),
		cluster.Set("share.coordinator.state.topic.num.partitions", "1"),
	}
	for name, value := range overrides {
		options = append(options, cluster.Set(name, value))
	}
	c := cluster.New(t, controllers, options...)
	for len(c.Nodes) < runningNodes+*stoppedNodes {
		c.Add().Join(c.Node(1))
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	for _, n := range c.Nodes[runningNodes:] {
		n.Stop()
	}
	polltest.Until(t, "Metadata to omit the stopped nodes", func() bool {
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), c.Node(1).Broker())
		return err == nil && len(metadata.Brokers) == runningNodes
	})
	return c
}
