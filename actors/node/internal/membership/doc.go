// Package membership manages this node's cluster membership: bootstrap (bootstrap.go, callers.go,
// formation.go), joining (join.go, admission.go, register.go), verification of peers and their
// disks (verify.go, rollback.go, clone.go, unverified.go), separation after a rollback that was
// detected late (history.go, divergence.go), isolation of restored copies (copies.go), and disk
// retirement (quarantine.go, expendable.go).
//
// # Terms
//
//   - Bootstrap writes the initial state of the metadata Raft group. Handshakes determine which
//     nodes may do so.
//   - A run is one process lifetime on a disk. Nodes record each other's runs to detect a disk that
//     was rolled back.
//   - A peer is verified once it is known to belong to this cluster and its disk was not rolled
//     back.
//
// # Invariants
//
//   - Raft messages are exchanged only with verified peers.
//   - A disk that is older than the peers' record of it is retired, unless a peer has used it.
//   - Nodes that have seen different histories of a disk exchange nothing and discard nothing.
//   - A copy of the cluster that is marked as restored never affects its original.
//   - A disk that belonged to a cluster never bootstraps another.
//
// Start reading at Manager.Start in join.go, then Register in register.go.
package membership
