// Package sharemgr manages share-partition state on a node (KIP-932). It runs the share
// coordinators for the locally led partitions of __share_group_state and forwards other requests to
// their coordinators. Record delivery is in actors/sharepartition.
package sharemgr
