package handler

import "github.com/troupe-mq/troupe/actors"

// maxRequestConcurrency is the number of items of one request that are processed concurrently. It
// is high enough to share fsyncs, and low enough to leave CPU time for other clients.
const maxRequestConcurrency = 64

// forEachConcurrently calls do for each of a request's n items, and waits for all calls to return.
func forEachConcurrently(r actors.Runtime, n int, do func(i int)) {
	actors.RunInBatches(r, n, maxRequestConcurrency, do)
}

// partitionSet detects duplicate partitions in a request. A duplicate costs the client only four
// bytes, but could cost the broker an RPC or a commit.
type partitionSet map[topicPartition]bool

type topicPartition struct {
	topic     string
	partition int32
}

// insert adds a partition to the set and reports whether it was new.
func (s partitionSet) insert(topic string, partition int32) bool {
	key := topicPartition{topic: topic, partition: partition}
	exists := s[key]
	s[key] = true
	return !exists
}

// insertAll adds a topic's partitions to the set and returns the new partitions in order.
func (s partitionSet) insertAll(topic string, partitions []int32) (unique []int32) {
	for _, n := range partitions {
		if s.insert(topic, n) {
			unique = append(unique, n)
		}
	}
	return unique
}

// countByKey returns the number of elements with each key.
func countByKey[T any, K comparable](all []T, key func(T) K) map[K]int {
	n := make(map[K]int, len(all))
	for _, item := range all {
		n[key(item)]++
	}
	return n
}

// distinct returns the first element with each key, preserving order. It does not modify all.
func distinct[T any, K comparable](all []T, key func(T) K) []T {
	if len(all) < 2 {
		return all
	}
	seen := make(map[K]bool, len(all))
	unique := all[:0:0]
	for _, item := range all {
		if k := key(item); !seen[k] {
			seen[k] = true
			unique = append(unique, item)
		}
	}
	return unique
}
