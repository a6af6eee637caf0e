// Package node assembles and runs a broker node. It bootstraps or joins the cluster and provides
// the API used by Kafka request handlers, administration and monitoring.
//
// Each component is a package under internal that owns its state:
//   - nodectx: state shared by all components.
//   - rpc: typed inter-node RPCs.
//   - membership: bootstrap, join, and verification of peers and disks.
//   - leadership: leader tracking, balancing and draining.
//   - replicamgr: lifecycle of the local replicas.
//   - controller: metadata commands, admin operations and the supervisor actor.
//   - logmgr: disk space, retention, log compaction and scrubbing.
//   - metasync: metadata freshness and fencing.
//   - txnmgr and sharemgr: transaction and share group coordination.
//   - status: node and cluster monitoring.
//
// This package defines Env, Config, the memory budgets and the receiver for peer messages.
//
// All of the node's goroutines have exited when Stop returns.
//
// Start reading in node.go and build.go, then in each component's doc.go.
package node
