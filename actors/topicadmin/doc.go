// Package topicadmin validates and commits changes to topics: creation, added partitions, settings
// and replica assignments. The Kafka handlers, the admin API, restores, mirrors and dead-letter
// writers all use it, so the same rules apply to each of them.
//
// The caller authorizes the change and charges quotas. Errors are *protocol.Error values with
// Kafka's codes and messages, unless the outcome of a command is unknown.
//
// Start with NewTopic in create.go. The operator's topic policy is in policy.go.
package topicadmin
