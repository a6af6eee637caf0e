// Package transactions tests transactions with real clients during node failures and coordinator
// changes. In a consume-transform-produce workload, read_committed consumers must see exactly one
// output record per input record.
package transactions
