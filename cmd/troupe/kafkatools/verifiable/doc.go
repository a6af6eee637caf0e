// Package verifiable implements Kafka's verifiable producer and consumer. They print one JSON event
// per line so that tests can compare acknowledged and consumed records.
package verifiable
