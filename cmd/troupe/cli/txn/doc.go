// Package txn implements `troupe txn`, which inspects transactions and aborts open or hanging
// transactions.
package txn
