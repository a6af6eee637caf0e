// Package consumer implements consumer groups with server-side assignment (KIP-848). During a
// migration, a group can also contain classic protocol members.
//
// Each partition has at most one owner. It is reassigned only after the previous owner acknowledges
// its revocation or is removed. heartbeat.go handles ConsumerGroupHeartbeat, and reconcile.go moves
// a member toward its target assignment. mixed.go routes classic protocol requests for all groups.
// upgrade.go and downgrade.go convert between classic and consumer groups.
package consumer
