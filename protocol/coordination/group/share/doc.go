// Package share manages share group membership, assignments and initialized partitions (KIP-932).
// Several members can consume one partition. protocol/coordination/sharestate stores record delivery state, and
// protocol/sharedelivery distributes the records.
package share
