// Package consumer is the kind of group whose coordinator assigns partitions to its members
// (KIP-848), who may use the classic protocol, too, while a group is brought from one to the other.
//
// A partition has one owner: it is given to somebody after the one before said that it gave it up,
// or was removed. Heartbeat in heartbeat.go is the one request; next in reconcile.go is the rule by
// which a member moves towards its target. mixed.go takes the requests of the classic protocol, for
// groups of any kind, upgrade.go takes over a classic group, and downgrade.go makes it one again.
package consumer
