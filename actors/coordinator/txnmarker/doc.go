// Package txnmarker has the leaders of partitions write the markers that end transactions.
//
//	Ending   a transaction that is decided, and partitions that are to learn of it
//	Failure  a partition whose marker is not committed, as far as is known
package txnmarker
