// Package clusterhealth assesses cluster health. From a [Snapshot] of local state and peer reports, it
// derives a [Cluster] with its [Problem]s, and the reasons why stopping a node would be unsafe. All
// functions are pure. Package actors/node/internal/status collects the reports. Start reading in
// kinds.go, which defines each kind of problem, then assess.go and restart.go.
package clusterhealth
