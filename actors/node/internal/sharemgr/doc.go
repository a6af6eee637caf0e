// Package sharemgr is the room of a node for share groups' partitions (KIP-932): it coordinates what
// is kept of them in the partitions of __share_group_state that this node leads, and asks whoever
// coordinates the others. Who hands out records, and to whom, is in actors/sharepartition.
package sharemgr
