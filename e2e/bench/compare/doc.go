// Package compare runs the same workloads against Troupe and Apache Kafka, sequentially on the same
// disk, and reports the results side by side.
package compare
