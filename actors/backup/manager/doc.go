// Package manager connects package backup to a node. It schedules restore points on the metadata
// leader, runs verification and restore on the node that receives the request, and serves their
// RPCs on the partition leaders. Records move directly between a replica and the bucket; RPCs
// contain only references.
package manager
