// Package deadletter writes the dead letters of share groups (KIP-1191): of each record that a group
// gives up, or a member rejects, one record to the topic that the group names for them.
//
// # Nouns
//
//   - An Order has letters written: of which records of a partition, and for which group.
//   - A Destination is what a group says of its letters.
//   - A Writer carries out orders, one at a time for each topic, and tries again what may pass.
//
// # Invariants
//
//   - A letter names its record by group, topic, partition and offset. It may be written twice,
//     when leaders change or the group is without members meanwhile: then both say the same, by
//     which readers recognise it.
//   - A letter that cannot be written is given up in bounded time, and said to be so in the log of
//     the node: a group does not stop because of it, and its record is where it was.
//   - Headers that a producer has named as ours are do not get into a letter.
package deadletter
