// Package streams implements groups for Kafka Streams applications (KIP-1071). An application's
// topology is divided into tasks, which move between members like partitions in a consumer group.
// heartbeat.go handles StreamsGroupHeartbeat, assign.go computes the target assignment, and
// reconcile.go moves a member toward its target.
package streams
