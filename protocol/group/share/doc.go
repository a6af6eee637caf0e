// Package share is the kind of group whose members share the records of partitions, not the
// partitions (KIP-932): who they are, which partitions each is to read, and which the group has
// begun with. What was done with the records is kept by protocol/sharestate, and shared out by
// protocol/sharedelivery.
package share
