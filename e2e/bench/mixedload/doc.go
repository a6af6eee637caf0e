// Package mixedload concurrently runs a fixed-rate producer, a consumer group that commits offsets,
// and periodic catch-up reads from the log start. Short runs are used in the Kafka comparison. Long
// runs reveal latency drift or stalls during log growth, trimming and space reclamation.
package mixedload
