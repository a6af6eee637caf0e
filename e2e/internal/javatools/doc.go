// Package javatools runs Kafka's command-line tools in a single JVM to avoid repeated startup
// costs. Tests use it to compare tool output between Troupe and Apache Kafka.
package javatools
