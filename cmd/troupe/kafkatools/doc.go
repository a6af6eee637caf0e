// Package kafkatools implements Kafka's shell scripts without Java, so existing runbooks and cron
// jobs continue to work.
//
// The Streams reset and the performance tools are in subpackages; javacompat holds shared
// code. Machine-read output, such as names, tables and offsets, matches Kafka 4. Error messages and
// exit codes follow Troupe's conventions: 1 for a failure and 2 for a usage error. Unsupported
// flags are rejected.
package kafkatools
