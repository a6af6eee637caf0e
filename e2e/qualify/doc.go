// Package qualify is the release qualification, which "./task qualify" runs. It combines TLS, ACLs,
// tiered storage, backups, a mirror and the schema registry, and serves these applications during
// faults:
//
//	PostgreSQL -> Debezium -> app.public.orders -> Kafka Streams -> app.totals
//	producer with an evolving Avro schema -> app.jobs -> share group
//	idempotent producer -> app.events -> reads from the object store
//
// It then promotes the mirror and restores a backup. Both copies must contain all results, and the
// applications must resume on both without losing or repeating work.
//
// The test starts every server itself, including PostgreSQL.
package qualify
