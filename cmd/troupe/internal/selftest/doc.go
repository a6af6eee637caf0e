// Package selftest measures what a node needs of its machine: a disk that syncs, a network, and
// clocks that agree. Nothing of a running node is touched.
package selftest
