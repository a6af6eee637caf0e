package handler

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// maxPartitionsPerRequest is the maximum number of partitions that one request may create (Kafka's
// MAX_PARTITIONS_PER_BATCH).
const maxPartitionsPerRequest = supervisor.MaxPartitionsPerRequest

// maxRequestConcurrency is the number of items of one request that are processed concurrently. It
// is high enough to share fsyncs, and low enough to leave CPU time for other clients.
const maxRequestConcurrency = 64

// errTooManyPartitions is Kafka's error for a request above maxPartitionsPerRequest.
var errTooManyPartitions = protocol.Errorf(kerr.PolicyViolation,
	"Excessively large number of partitions per request: the maximum is %d.", maxPartitionsPerRequest)

// creationBudget counts the partitions and replicas reserved by one request. Its topics are
// validated concurrently, before any of them appears in the metadata image. The zero value is ready
// to use.
type creationBudget struct {
	caller fairshare.Tenant

	mu         sync.Mutex
	partitions int // partitions reserved so far
	// replicas is the cluster's replica count at the first reservation, plus all reservations. It
	// is valid once counted is set.
	replicas fairshare.Usage
	counted  bool
}

// reservePartitions reserves partitions for one topic. It reserves nothing and returns false if the
// request would exceed maxPartitionsPerRequest.
func (s *creationBudget) reservePartitions(partitions int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.partitions+partitions > maxPartitionsPerRequest {
		return false
	}
	s.partitions += partitions
	return true
}

// reserveReplicas reserves cluster capacity for new replicas. It returns POLICY_VIOLATION if the
// average per node would exceed the caller's share of MaxReplicasPerNode.
func (s *creationBudget) reserveReplicas(c Cluster, added int) *protocol.Error {
	s.mu.Lock()
	defer s.mu.Unlock()
	image := c.Image()
	if !s.counted {
		s.replicas, s.counted = countReplicas(image), true
	}
	nodes, limit := countEligibleNodes(image), c.MaxReplicasPerNode()
	tenant, capacity := image.ChargedTenant(s.caller), int64(limit*max(nodes, 1))
	if s.replicas.Load(tenant, capacity)+int64(added) > capacity {
		return protocol.Errorf(kerr.PolicyViolation,
			"The cluster's %d nodes hold %d replicas; adding %d would exceed the memory-based "+
				"limit of %d replicas per node.",
			nodes, s.replicas.Total(), added, limit)
	}
	s.replicas.Add(tenant, int64(added))
	return nil
}

func countEligibleNodes(image *metadata.Image) (n int) {
	for _, node := range image.Nodes {
		if node.AcceptsReplicas() {
			n++
		}
	}
	return n
}

func countReplicas(image *metadata.Image) (byOwner fairshare.Usage) {
	for t := range eachTopic(image) {
		n := 0
		for i, p := range t.Partitions { // Consecutive partitions usually have the same owner.
			if n += len(p.Replicas); i+1 == len(t.Partitions) || t.PartitionOwner(i+1) != t.PartitionOwner(i) {
				byOwner.Add(fairshare.Tenant{ID: t.PartitionOwner(i)}, int64(n))
				n = 0
			}
		}
	}
	return byOwner
}

// forEachConcurrently calls do for 0 through n-1 in concurrent batches of maxRequestConcurrency,
// and waits for all calls to return.
func forEachConcurrently(r actors.Runtime, n int, do func(i int)) {
	for from := 0; from < n; from += maxRequestConcurrency {
		var tasks []func()
		for i := from; i < min(from+maxRequestConcurrency, n); i++ {
			tasks = append(tasks, func() { do(i) })
		}
		actors.RunConcurrently(r, tasks...)
	}
}

// partitionSet detects duplicate partitions in a request. A duplicate costs the client only four
// bytes, but could cost the broker an RPC or a commit.
type partitionSet map[topicPartition]bool

type topicPartition struct {
	topic     string
	partition int32
}

// insert adds a partition to the set and reports whether it was new.
func (m partitionSet) insert(topic string, partition int32) bool {
	key := topicPartition{topic, partition}
	exists := m[key]
	m[key] = true
	return !exists
}

// insertAll adds a topic's partitions to the set and returns the new partitions in order.
func (m partitionSet) insertAll(topic string, partitions []int32) (unique []int32) {
	for _, n := range partitions {
		if m.insert(topic, n) {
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
