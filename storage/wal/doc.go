// Package wal adds a write-ahead log to a Badger store. A small write becomes durable with one
// write to preallocated blocks and is later flushed to Badger with many others. A Badger
// transaction needs two syncs, of the value log and of the memtable's log. Both allocate blocks,
// which suits large writes but is ten times slower for a single record. See ADR 7 for the
// rationale.
//
// [Store] implements storage.Store. Writes have consecutive sequence numbers, whether they go to
// the WAL or to Badger. Unflushed writes are also held in two write buffers, one active and one
// being flushed, which reads consult first. Small writes to the current generation of existing
// replicas go to the WAL. If such a write is large, its bulk appends are first staged in extent files,
// and the record holds their locations. All other writes commit directly to Badger, together with the
// buffered writes. thresholds.go defines the limits for routing and flushing.
//
// The WAL consists of two segments in the store directory, one per buffer, which are reused after a
// flush. Their first 4 MiB are zero-filled in advance, so that a sync writes no file system
// metadata. With many busy replicas or at saturation, the buffers and segments grow.
// Integers are little-endian:
//
//	file:    0                   10       18       22      4096
//	         +-------------------+--------+--------+-------+----------+----------+----
//	         | "troupe wal"      | salt:8 | crc:4  | zeros | record   | record   | …
//	         +-------------------+--------+--------+-------+----------+----------+----
//
//	record:  0        8          16         20      24
//	         +--------+----------+----------+-------+---------------------+-------+
//	         | salt:8 | number:8 | length:4 | crc:4 | body, length bytes  | zeros |
//	         +--------+----------+----------+-------+---------------------+-------+
//
// Records are aligned to 4 KiB. The CRC-32C covers number, length and body. The salt is generated
// randomly with the files, so that client data cannot be mistaken for a record. codec.go describes
// the body.
//
// Open replays the records that follow Badger's last version. If a record is missing although a
// later record exists or the floor shows that it was acknowledged, all replicas become suspect,
// because the extent of the loss is unknown.
//
// Records of other replicas can overtake a direct write, and then contain its sequence number. That
// number may be missing if only such records follow it. An overtaken write is acknowledged after an
// ordinary record is durable, so its loss is still detected.
package wal
