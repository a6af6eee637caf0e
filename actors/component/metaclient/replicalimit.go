package metaclient

import (
	"cmp"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// replicaLimiter enforces the cluster's replica limit on the metadata leader. Package topicadmin checks each request
// in advance, but cannot see concurrent requests.
type replicaLimiter struct {
	maxPerNode int // 0 means unlimited

	mu       sync.Mutex
	measured *metadata.Image
	usage    fairshare.Usage             // replicas in measured and in pending
	pending  map[*metadata.Command]int64 // replicas reserved by each proposal
}

// reserve reserves the replicas that c adds, or returns POLICY_VIOLATION. The caller must call release when the
// command completes.
func (r *replicaLimiter) reserve(c *metadata.Command, image func() *metadata.Image) *protocol.Error {
	added := int64(addedReplicas(image(), c))
	if added == 0 || r.maxPerNode == 0 {
		return nil
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	capacity := r.measureLocked(image())
	if r.usage.Load(c.Caller, capacity)+added > capacity {
		for other := range r.pending { // A command appears in the image shortly before it completes.
			if addedReplicas(r.measured, other) == 0 {
				r.releaseLocked(other)
			}
		}
	}
	if r.usage.Load(c.Caller, capacity)+added > capacity {
		return protocol.Errorf(kerr.PolicyViolation,
			"The cluster holds or is creating %d replicas; adding %d would exceed the memory-based "+
				"limit of %d replicas per node.", r.usage.Total(), added, r.maxPerNode)
	}

	if r.pending == nil {
		r.pending = make(map[*metadata.Command]int64)
	}
	r.pending[c] = added
	r.usage.Add(c.Caller, added)
	return nil
}

func (r *replicaLimiter) release(c *metadata.Command) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releaseLocked(c)
}

func (r *replicaLimiter) releaseLocked(c *metadata.Command) {
	r.usage.Add(c.Caller, -r.pending[c])
	delete(r.pending, c)
}

// measureLocked updates the usage to image and returns the cluster's capacity. The caller must hold r.mu.
func (r *replicaLimiter) measureLocked(image *metadata.Image) (capacity int64) {
	before := cmp.Or(r.measured, &metadata.Image{})
	isSame := func(a, b *metadata.Topic) bool { return a == b }
	forEachChange(before.Topics, image.Topics, isSame, func(_ string, t *metadata.Topic, sign int) {
		for i, p := range t.Partitions {
			r.usage.Add(fairshare.Tenant{ID: t.PartitionOwner(i)}, int64(sign*len(p.Replicas)))
		}
	})
	r.measured = image

	return int64(r.maxPerNode) * int64(max(image.NumEligibleNodes(), 1))
}

// addedReplicas returns the number of replicas that c adds to i. It is 0 if c is already applied, creates an internal
// topic, or moves or repairs replicas.
func addedReplicas(i *metadata.Image, c *metadata.Command) int {
	count := func(nodes []metadata.NodeID) int { return len(nodes) }
	switch {
	case c.CreateTopic != nil && !c.CreateTopic.Internal && i.ByID[c.CreateTopic.ID] == nil:
		return sum(c.CreateTopic.Placement, count)
	case c.CreatePartitions != nil && len(topicOf(i, c.CreatePartitions.ID).Partitions) <= c.CreatePartitions.From:
		return sum(c.CreatePartitions.Placement, count)
	case c.AlterReplicas != nil:
		return replicaGrowth(i, i.RaftGroup(c.AlterReplicas.RaftGroup), len(c.AlterReplicas.Targets))
	}
	return 0
}
