// Package status provides read-only monitoring: node status and metrics, stalled operations,
// consumer lag, replication progress and cluster health.
//
// An Observation is a snapshot of the node's metrics. A health report is sent by each node, and the
// reports form a Snapshot that package clusterhealth assesses. A stall is a wait that has exceeded
// a threshold.
//
// The package retains only monitoring state, such as the start times of waits, cached record
// timestamps and the replicas that have caught up. Options lists its dependencies.
//
// Invariants: monitoring blocks only its caller. An Observation waits for no actor, and marks
// incomplete data. A health report omits actors and nodes that do not respond in time. Transient
// problems are checked again before they are reported.
//
// Start reading in observation.go and status.go for the node, and in health.go for the cluster.
package status
