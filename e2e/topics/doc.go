// Package topics checks that Kafka's topic, configuration and cluster tools print the same output
// for Troupe and Apache Kafka. It requires Java; run it with `task e2e:topics`.
package topics
