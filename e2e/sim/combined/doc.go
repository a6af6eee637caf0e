// Package combined simulates a primary cluster, a standby cluster and their bucket. Applications
// and operators act at random: they write, trim, reconfigure, back up, restore, copy disks, mirror
// and promote, while faults occur.
//
// Every record is unique. The model (model.go) records what was sent and acknowledged and which
// removals were requested. It decides which contents an application may observe in a topic, in its
// mirror and in its restored copies. All observations use the Kafka protocol.
//
// RunWithSchemas (schemas.go) adds the schema registry.
//
// RunAging (aging*.go) uses the same clusters and model for months of operation with default
// settings. It also verifies that data is removed in time.
//
// See docs/internals/simulator.md for the checked properties.
package combined
