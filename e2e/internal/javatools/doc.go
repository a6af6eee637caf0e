// Package javatools runs Kafka's own command line tools, all in one process of Java, because each start
// of one takes seconds. Tests let them say the same thing of Troupe and of Apache Kafka.
package javatools
