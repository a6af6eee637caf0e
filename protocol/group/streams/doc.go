// Package streams is the kind of group whose members are one Kafka Streams application (KIP-1071).
// What the application does, its topology, is divided into tasks, which move between members as
// partitions do in a consumer group. Heartbeat in heartbeat.go is the request that matters, assign
// in assign.go gives tasks, next beside it is the rule by which a member takes them over.
package streams
