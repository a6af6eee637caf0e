// Package supervisor decides which nodes host each partition's replicas and which replica is the preferred leader.
//
// Actor runs on every node and is active on the metadata leader. It reaches the rest of the node only through the
// Node interface, and it owns two deterministic components that use no clock, goroutine or I/O:
//
//   - Placer (placer.go) assigns nodes to new topics, partitions, voters and read replicas.
//   - Supervisor (supervisor.go, plan.go) plans the reassignments that repair and rebalance existing partitions.
//
// Every decision takes the form of a metadata command. After the command commits, each node's
// replica manager starts and stops the affected replicas. See ADR 15.
//
// An operator's explicit choices bypass Actor: manual assignments, reassignments, promotions of
// read replicas and forced recovery.
package supervisor
