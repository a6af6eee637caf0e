// Package troupetest runs a Kafka-compatible cluster inside a Go test. The brokers run the
// production replication and election code. They need no containers or fixed ports, so tests can
// run in parallel.
//
//	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("orders", 6))
//	client := c.Client(kgo.ConsumeTopics("orders"))
//	c.Kill(2)
//	// Acknowledged records are still available.
//	c.Restart(2)
//
// Any Kafka client can connect to [Cluster.Addresses]. [Cluster.Client] and [Cluster.Admin] return
// preconfigured franz-go clients. Broker IDs start at 1. A [Cluster] provides:
//   - Broker faults: Stop, Kill, PowerLoss, Restart, Pause and Resume.
//   - Storage faults: FillDisk, CorruptTail and InjectHangingTransaction.
//   - Network faults: Partition, Isolate, Heal, DelayResponses, DelayPeerTraffic, DropRequests and
//     DropResponses.
//   - Reproducible random faults: InjectRandomFaults.
//   - Request interception, compatible with kfake: Control and ControlKey.
//   - Clock control: AdvanceTime and SkewClock.
//   - Leadership: LeaderOf, MoveLeader and CoordinatorOf.
//   - Waits, which fail the test with the last observed state on timeout: AwaitCaughtUp,
//     AwaitInSync, AwaitGroup and AwaitLag.
//   - Assertions: CheckAcknowledged, CheckReplicasEqual and CheckNoLeaks.
//
// [Matrix] runs a test against several cluster and client configurations.
//
// Brokers communicate in-process and store data in memory unless [OnDisk] is set. They use
// production defaults, except for shorter rebalance and compaction delays, fewer partitions for
// internal topics, and replication factors that are capped at the cluster size. All goroutines,
// files and ports are released when the test ends.
//
// If the test fails, the cluster logs the injected faults, the tail of each broker's log and a
// command that reruns the test with the same [Seed]. It writes longer logs and each broker's status
// to the test's ArtifactDir, which go test -artifacts preserves.
package troupetest
