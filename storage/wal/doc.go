// Package wal is a log in front of a Badger store: what is small is durable after one write
// into blocks that are there already, and comes to Badger later, many transactions as one. Badger
// needs two syncs for a transaction, which each find new blocks to be made; that is right for a
// megabyte, and ten times too much for a record. docs/adr/0051 has the reasons and the figures.
//
// [Store] is a storage.Store. Every write has a number, one more than that before it, whether it
// goes to the log or to Badger. What is in the log and not yet in Badger lies in memory, too, in
// two layers: the fresh one, which grows, and the one that is being written to Badger. Who reads
// looks at them first. Small writes that concern one generation of known replicas go to the log.
// All other writes commit directly to Badger, together with the buffered writes. thresholds.go
// defines the limits for routing and flushing.
//
// The log is two files of 4 MiB beside Badger's, each for one layer, and used again when the layer
// is in Badger. They are full of zeros before they are used, so that a sync has nothing to write
// but the record. Integers are little-endian:
//
//	file:    0                   16       24       28      4096
//	         +-------------------+--------+--------+-------+----------+----------+----
//	         | "troupe commitlog"| salt:8 | crc:4  | zeros | record   | record   | …
//	         +-------------------+--------+--------+-------+----------+----------+----
//
//	record:  0        8          16         20      24
//	         +--------+----------+----------+-------+---------------------+-------+
//	         | salt:8 | number:8 | length:4 | crc:4 | body, length bytes  | zeros |
//	         +--------+----------+----------+-------+---------------------+-------+
//
// A record begins at a block of 4 KiB. Its checksum (CRC-32C) is that of number, length and body.
// The salt is drawn when the files are made, so that nothing that a client has stored can look like
// a record. The body is that of codec.go.
//
// When the store is opened, the records whose numbers follow Badger's newest transaction are taken
// up. One that is missing, though a later one is there or the store's floor says that it was
// acknowledged, was lost: then nobody knows what else was, and all replicas are suspect.
package wal
