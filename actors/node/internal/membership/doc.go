// Package membership is this node's place in its cluster: founding it (bootstrap.go, forming.go),
// or joining it (join.go, admission.go, register.go); recognising peers and their disks (verify.go,
// rollback.go, unverified.go); and disks that are given up (aside.go, expendable.go).
//
// # Nouns
//
//   - To found is to write the first state of __meta; who may is decided by hellos.
//   - A run is one life of a process on a disk. Nodes remember each other's, and so recognise a
//     disk that went back in time.
//   - A peer is verified once it was seen to be of this cluster, with a disk that did not go back.
//
// # Invariants
//
//   - Nothing of raft is exchanged with a peer that was not verified.
//   - A disk of which others remember more than it holds is given up before anything of it is used.
//   - A disk that was part of a cluster never founds another.
//
// Begin in join.go is the way in; Register in register.go follows it.
package membership
