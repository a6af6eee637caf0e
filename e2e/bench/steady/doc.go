// Package steady measures brokers in steady state: the comparison with Apache Kafka, the soak test and
// the growth with stored data. docs/bench/README.md describes the method.
//
// A load runs continuously against a target, which samples it in fixed windows. Methods of target
// abort the run on failure, like a test, and must be called on the goroutine that created it.
package steady
