// Package measure benchmarks a local three-node cluster.
//
// A workload is a function from a Bench to a Sample. Bench.Measure adds node resource use and
// produce stage timings. A Report combines the samples with the machine, versions and settings.
// Command runs the default workloads.
package measure
