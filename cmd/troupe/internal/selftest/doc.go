// Package selftest measures disk performance, network latency and clock skew to check that a
// machine is suitable for a node. It does not modify the state of running nodes.
package selftest
