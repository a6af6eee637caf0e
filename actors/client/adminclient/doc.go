// Package adminclient provides typed Kafka client operations. The CLI, the Kafka-compatible scripts
// and the console parse their input, call these operations and format the results.
//
//   - groups.go: describing groups of any type, and their committed offsets.
//   - listing.go: listing groups and transactions while their coordinators move.
//   - memory.go: estimating the memory for the partitions of a group.
//   - lag.go: collecting the input of package lag.
//   - position.go: converting log positions to offsets.
//   - reset.go: PlanReset and ApplyReset.
//   - commit.go: CommitOffsets.
//   - topics.go: ListNamedTopics.
//   - trim.go: PlanTrim and ApplyTrim, which delete records.
//   - protection.go: checking and enabling the deletion protection.
//   - read.go: ReadRange, which reads the stored batches of one partition.
//   - fetch.go: the Fetch request behind ReadRange, which mirrors also use.
//
// Client also retries group and transaction requests during coordinator elections.
package adminclient
