// Package clients implements the simulator's Kafka clients: producers, consumers, group members,
// transactional applications and admin clients. A [Load] combines a World with its clients and
// their recorded history, which is verified after the cluster stabilizes.
//
// Each [Client] is a single task that runs one workload function.
package clients
