// Package clusterhealth assesses cluster health. From a [Snapshot] of local state and peer reports, it
// derives a [Cluster] with its [Problem]s, and the reasons why stopping a node would be unsafe. All
// functions are pure. Package actors/node/internal/status collects the reports. Start reading in
// assess.go, then restart.go.
package clusterhealth
