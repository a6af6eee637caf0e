// Package troupetest gives a Go test a cluster of its own, inside the test's process: real brokers,
// real replication, real elections; no container, no fixed port, no global.
//
//	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("orders", 6))
//	client := c.Client(kgo.ConsumeTopics("orders"))
//	c.Kill(2)
//	… what was acknowledged is still there …
//	c.Restart(2)
//
// Clients of any kind connect to Addresses; Client makes one of franz-go, Admin one that
// administers. What a test does to a cluster:
//
//   - faults of brokers: Stop, Kill, PowerLoss and Restart; Pause and Resume; FillDisk; Hang;
//   - faults of networks: Partition, Isolate, Heal; Slow and SlowLink; DropNext, DropNextAnswers;
//   - all of them, drawn by a Seed: Trouble; and what only a disk does: CorruptTail;
//   - functions that see clients' requests before the brokers do, and may answer them: Control and
//     ControlKey, which work as kfake's;
//   - time: Advance has everything happen that is due by then, ClockJump sets one clock wrong;
//   - steering: LeaderOf, MoveLeader, CoordinatorOf;
//   - waits: AwaitInSync, AwaitGroup, AwaitLag; what never comes fails the test with what was seen
//     last;
//   - checks: CheckAcknowledged, CheckReplicasEqual, CheckNoLeaks.
//
// Matrix runs a test with clusters and clients of several kinds.
//
// The brokers reach each other inside the process and keep their data in memory, unless OnDisk says
// otherwise; they begin with the settings of production but for those that only make tests slow
// (see settings). Everything ends with the test, or at Close, and leaves no goroutine, file or port
// behind.
//
// A test that fails is told what was done to the cluster, the last lines of each broker's log, and
// the command that repeats it with the same Seed. Longer logs and the status of each broker are in
// the test's ArtifactDir, which go test -artifacts keeps.
package troupetest
