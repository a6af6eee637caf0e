// Package sharepartition hands the records of partitions that this node leads to the members of share
// groups (KIP-932): an actor for each partition that a group reads, around a delivery.Partition.
//
// # Nouns
//
//   - A Host has the actors of a node. Members are admitted with their session, and leave with it.
//   - A Place is a partition of a topic as one group reads it, with its replica here.
//   - A Take asks for records, a Report says what became of some.
//
// # Invariants
//
//   - There is an actor only while its replica is here, and a member that reads the partition or
//     has still to report on records of it. Whoever comes after that finds the state as it is
//     kept, not as an actor remembers it.
//   - A Take that gets nothing is answered at once, also while the state is not known: no state
//     that does not answer holds up what other partitions have.
//   - A Take that gets records is answered when a majority has said since that the replica leads,
//     or refused when it steps down: nobody gets what was done with at the next leader.
//   - A Report is answered once what it says is durable, or with an error if that is not known:
//     then the actor forgets everything, and reads the state again before it hands out more.
//   - A Report that renews waits for a majority besides, as a Take does: nobody is told to keep
//     what the next leader has handed out.
//   - A Report that came before the time of its records was up counts, however late its turn is.
//   - A state has a start before the first record is handed out: the next leader begins there too.
//   - An actor hands out records only in the epoch in which it read the state.
package sharepartition
