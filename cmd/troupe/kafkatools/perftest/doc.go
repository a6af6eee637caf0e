// Package perftest implements Kafka's producer throughput, consumer throughput and end-to-end
// latency tools.
//
// Flags, properties and output match Kafka 4.4. The tools use franz-go, so results are not
// comparable with those of the Java tools.
package perftest
