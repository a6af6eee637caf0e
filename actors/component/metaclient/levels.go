package metaclient

import (
	"fmt"

	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Levels measures the cluster-wide pools. Only the metadata leader enforces their limits, so other nodes return nil.
func (cl *Client) Levels() []fairshare.Level {
	if !cl.node.IsMetaLeader() {
		return nil
	}
	return append(cl.Image().PoolLevels(),
		cl.replicas.level(cl.Image), cl.sizeLimiter.level(cl.Image), cl.proposals.level())
}

func (r *replicaLimiter) level(image func() *metadata.Image) fairshare.Level {
	r.mu.Lock()
	defer r.mu.Unlock()

	capacity := r.measureLocked(image())
	l := r.usage.Level("replicas", capacity)
	topic, _ := fairshare.Largest(r.measured.Topics, func(t *metadata.Topic) int64 { return int64(len(t.Partitions)) })
	l.Object = fmt.Sprintf("topic %q", topic)
	return l
}

func (s *sizeLimiter) level(image func() *metadata.Image) fairshare.Level {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measureLocked(image())
	return s.usage.Level("metadata", maxMetadataBytes)
}

func (p *proposalBudget) level() fairshare.Level {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.usage.Level("metadata_proposals", p.maxBytes)
}
