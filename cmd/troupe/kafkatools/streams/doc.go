// Package streams is kafka-streams-application-reset: an application of Kafka Streams reads its
// input again, and loses the topics in which it keeps its state.
//
// All is planned before anything changes. Which topics are an application's is in owner.go: the
// cluster does not record it, and names are not enough.
package streams
