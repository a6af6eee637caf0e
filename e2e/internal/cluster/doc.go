// Package cluster runs a cluster of broker processes for a test. It builds the binary, allocates a
// data directory and ports for each node, controls the processes and creates clients.
//
// Test cleanup verifies that no process exited unexpectedly and that no log contains a panic or
// data race. Unless the test has already failed, it also verifies that all replicas of each
// partition are identical, that in-flight counters are zero and that the nodes become idle.
//
// The same tests can run against Apache Kafka (see Flavor) to validate their expectations.
package cluster
