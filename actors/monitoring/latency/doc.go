// Package latency measures the latency of each stage of a produce request. A Recorder has one
// Histogram per stage. Snapshots can be subtracted to cover an interval, and added to aggregate
// nodes.
//
// Every request is measured. Recording costs a few atomic additions and neither blocks nor
// allocates.
package latency
