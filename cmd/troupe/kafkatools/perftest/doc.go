// Package perftest is Kafka's scripts that measure a cluster: how fast it takes records, how fast it
// hands them out, and how long one is on its way.
//
// Flags, settings and lines are those of Kafka 4.4. The client is another one: numbers are to be
// compared with others of these commands, and not with those of Java's.
package perftest
