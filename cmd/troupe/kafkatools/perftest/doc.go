// Package perftest implements Kafka's producer and consumer performance tools.
//
// Flags, properties and output match Kafka 4.4. The tools use franz-go, so results are not
// comparable with those of the Java tools.
package perftest
