// Package txn looks at transactions, and ends those that hang.
package txn
