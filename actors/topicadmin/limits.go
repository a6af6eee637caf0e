package topicadmin

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// MaxPartitionsPerRequest is the maximum number of partitions that one request may create (Kafka's
// MAX_PARTITIONS_PER_BATCH).
const MaxPartitionsPerRequest = supervisor.MaxPartitionsPerRequest

// ErrTooManyPartitions is Kafka's error for a request above MaxPartitionsPerRequest.
var ErrTooManyPartitions = protocol.Errorf(kerr.PolicyViolation,
	"Excessively large number of partitions per request: the maximum is %d.", MaxPartitionsPerRequest)

// Budget counts the partitions and replicas reserved by one request. Its topics are
// validated concurrently, before any of them appears in the metadata image. The zero value is ready
// to use.
type Budget struct {
	Caller fairshare.Tenant

	mu         sync.Mutex
	partitions int // partitions reserved so far
	// replicas is the cluster's replica count at the first reservation, plus all reservations. It
	// is valid once counted is set.
	replicas fairshare.Usage
	counted  bool
}

// ReservePartitions reserves partitions for one topic. It reserves nothing and returns false if the
// request would exceed MaxPartitionsPerRequest.
func (b *Budget) ReservePartitions(partitions int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.partitions+partitions > MaxPartitionsPerRequest {
		return false
	}
	b.partitions += partitions
	return true
}

// reserveReplicas reserves cluster capacity for new replicas. It returns POLICY_VIOLATION if the
// average per node would exceed the caller's share of MaxReplicasPerNode. A nil budget applies to
// this reservation only.
func (b *Budget) reserveReplicas(c Cluster, added int) error {
	if added <= 0 {
		return nil
	}
	if b == nil {
		b = new(Budget)
	}

	b.mu.Lock()
	defer b.mu.Unlock()

	image := c.Image()
	if !b.counted {
		b.replicas = countReplicas(image)
		b.counted = true
	}

	nodes := image.NumEligibleNodes()
	limit := c.MaxReplicasPerNode()
	capacity := int64(limit * max(nodes, 1))
	if b.replicas.Load(b.Caller, capacity)+int64(added) > capacity {
		return protocol.Errorf(kerr.PolicyViolation,
			"The cluster's %d nodes hold %d replicas; adding %d would exceed the memory-based "+
				"limit of %d replicas per node.",
			nodes, b.replicas.Total(), added, limit)
	}

	b.replicas.Add(b.Caller, int64(added))
	return nil
}

func countReplicas(image *metadata.Image) (byOwner fairshare.Usage) {
	for _, t := range image.Topics {
		n := 0
		for i, p := range t.Partitions { // Consecutive partitions usually have the same owner.
			n += len(p.Replicas)
			if i+1 == len(t.Partitions) || t.PartitionOwner(i+1) != t.PartitionOwner(i) {
				byOwner.Add(fairshare.Tenant{ID: t.PartitionOwner(i)}, int64(n))
				n = 0
			}
		}
	}
	return byOwner
}
