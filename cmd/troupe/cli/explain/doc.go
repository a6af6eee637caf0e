// Package explain implements `troupe explain`, which diagnoses consumer lag, unavailable
// partitions, open transactions and failed nodes, and `troupe top`, which monitors throughput and
// lag.
package explain
