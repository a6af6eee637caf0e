// Package streams implements kafka-streams-application-reset, which resets a Kafka Streams
// application's input offsets and deletes its internal topics.
//
// The command plans all changes before applying any. The cluster does not record topic ownership
// and names are ambiguous, so owner.go infers it.
package streams
