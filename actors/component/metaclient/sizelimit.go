package metaclient

import (
	"cmp"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// maxMetadataBytes is the capacity for client-created metadata, which is divided among tenants.
	maxMetadataBytes = 128 << 20
	// maxTotalMetadataBytes limits all tenants together, including any number of administrators, because a snapshot
	// must fit in one 192 MiB transport frame. The remainder is reserved for changes that are never rejected: nodes,
	// internal topics, replica moves and fields added by newer versions.
	maxTotalMetadataBytes = 156 << 20
)

// sizeLimiter enforces maxMetadataBytes on the metadata leader before a command is proposed.
// Applying entries does not depend on it, so it needs no feature level, and a log that already
// exceeds the limit still replays.
//
// Comparing a command with the image alone is not enough, because concurrent commands would each
// pass the check against the same image. Each command therefore reserves its estimated growth until
// it completes. It can briefly count twice, in the image and as a reservation, which errs on the
// safe side.
type sizeLimiter struct {
	mu                   sync.Mutex
	measured             *metadata.Image // last image measured; initially nil
	usage                fairshare.Usage // estimated size of measured, plus the growth of pending proposals
	pendingConfigChanges map[any]int     // pending proposals per configResource
}

// admit reserves capacity for a command or returns an error. The caller must call release when the
// command completes.
func (s *sizeLimiter) admit(c *metadata.Command, image func() *metadata.Image) (release func(), err *protocol.Error) {
	resource := configResource(c)
	pendingChanges := s.trackConfigChange(resource, 1)
	before := image()
	tenant := chargedTenant(c)
	if pendingChanges > 1 { // a pending change may delete the current settings, so count every value as new
		before = &metadata.Image{}
	}

	growth := commandGrowth(before, c)
	if err := s.reserve(tenant, growth, image); err != nil {
		s.trackConfigChange(resource, -1)
		return nil, err
	}

	return func() {
		s.release(tenant, growth)
		s.trackConfigChange(resource, -1)
	}, nil
}

// chargedTenant returns the tenant whose limit applies to c. Changes that require a cluster permission record no owner,
// so they share the limit of the zero tenant unless the caller is an administrator.
func chargedTenant(c *metadata.Command) fairshare.Tenant {
	altersTopic := c.AlterConfigs != nil && c.AlterConfigs.Topic != nil
	recordsOwner := c.CreateTopic != nil || c.CreatePartitions != nil || altersTopic ||
		c.AlterGroup != nil || c.AlterTokens != nil
	if c.Caller.Admin || recordsOwner {
		return c.Caller
	}
	return fairshare.Tenant{}
}

// configResource returns a map key for the resource whose settings c changes, or nil if c changes
// no settings.
func configResource(c *metadata.Command) any {
	type group string
	type subscription string
	switch {
	case c.AlterConfigs != nil && c.AlterConfigs.Topic != nil:
		return *c.AlterConfigs.Topic
	case c.AlterConfigs != nil && c.AlterConfigs.Node != nil:
		return *c.AlterConfigs.Node
	case c.AlterGroup != nil:
		return group(c.AlterGroup.Group)
	case c.AlterClientMetrics != nil:
		return subscription(c.AlterClientMetrics.Name)
	}
	return nil
}

// trackConfigChange adds n (1 or -1) to the resource's count of pending changes and returns the new
// count.
func (s *sizeLimiter) trackConfigChange(resource any, n int) int {
	if resource == nil {
		return 0
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pendingConfigChanges == nil {
		s.pendingConfigChanges = make(map[any]int)
	}

	s.pendingConfigChanges[resource] += n
	if s.pendingConfigChanges[resource] == 0 {
		delete(s.pendingConfigChanges, resource)
	}
	return s.pendingConfigChanges[resource]
}

// reserve reserves growth bytes or returns POLICY_VIOLATION. It reads the image under the lock, so
// the image includes all commands whose reservations were released.
func (s *sizeLimiter) reserve(t fairshare.Tenant, growth int, image func() *metadata.Image) *protocol.Error {
	if growth == 0 {
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.measureLocked(image())
	total := s.usage.Total() + int64(growth)
	if total > maxTotalMetadataBytes || s.usage.Load(t, maxMetadataBytes)+int64(growth) > maxMetadataBytes {
		return protocol.Errorf(kerr.PolicyViolation,
			"The cluster metadata would grow to %d bytes, exceeding the limit of %d bytes: delete "+
				"topics, settings, ACLs, quotas, users or tokens first", total, maxMetadataBytes)
	}

	s.usage.Add(t, int64(growth))
	return nil
}

// measureLocked updates the usage to image. The caller must hold s.mu.
func (s *sizeLimiter) measureLocked(image *metadata.Image) {
	chargeImageChanges(&s.usage, cmp.Or(s.measured, &metadata.Image{}), image)
	s.measured = image
}

// release frees the reservation of a completed command.
func (s *sizeLimiter) release(t fairshare.Tenant, growth int) {
	if growth == 0 {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.usage.Add(t, -int64(growth))
}

// commandGrowth estimates the bytes that c adds to the image. It returns 0 for commands that must
// never be rejected.
func commandGrowth(i *metadata.Image, c *metadata.Command) int {
	switch {
	case c.CreateTopic != nil && !c.CreateTopic.Internal:
		t := c.CreateTopic
		return topicSize(t.Name, t.Configs) + placementSize(t.Name, t.Placement)
	case c.CreatePartitions != nil:
		return placementSize(topicOf(i, c.CreatePartitions.ID).Name, c.CreatePartitions.Placement)
	case c.AlterReplicas != nil:
		return replicaGrowth(i, i.RaftGroup(c.AlterReplicas.RaftGroup), len(c.AlterReplicas.Targets)) * replicaBytes
	case c.AlterConfigs != nil && c.AlterConfigs.Topic != nil:
		t := topicOf(i, *c.AlterConfigs.Topic)
		return settingsGrowth(t.Name, t.Configs, c.AlterConfigs.Set, c.AlterConfigs.Replace)
	case c.AlterConfigs != nil && c.AlterConfigs.Node != nil:
		return settingsGrowth("", i.NodeConfigs[*c.AlterConfigs.Node], c.AlterConfigs.Set, c.AlterConfigs.Replace)
	case c.AlterGroup != nil:
		return settingsGrowth(c.AlterGroup.Group, i.GroupConfigs[c.AlterGroup.Group], c.AlterGroup.Set,
			c.AlterGroup.Replace)
	case c.AlterClientMetrics != nil:
		m := c.AlterClientMetrics
		return settingsGrowth(m.Name, i.ClientMetrics[m.Name], m.Set, m.Replace)
	case c.CreateACLs != nil:
		return sum(c.CreateACLs.ACLs, aclSize)
	case c.AlterClientQuotas != nil:
		return sum(c.AlterClientQuotas.Entries, func(e metadata.QuotaChange) int { return quotaGrowth(i, e) })
	case c.AlterCredentials != nil:
		return sum(c.AlterCredentials.Set, func(set metadata.Credential) int { return credentialGrowth(i, set) })
	case c.AlterTokens != nil:
		return sum(c.AlterTokens.Create, tokenSize)
	}
	return 0
}

// topicOf returns the topic, or an empty topic if it is not found, since its creation may be
// pending.
func topicOf(i *metadata.Image, id metadata.TopicID) *metadata.Topic {
	return cmp.Or(i.ByID[id], &metadata.Topic{})
}

func placementSize(topic string, placement [][]metadata.NodeID) int {
	return sum(placement, func(nodes []metadata.NodeID) int { return partitionSize(topic, len(nodes), len(nodes)) })
}

// replicaGrowth counts only replicas beyond the partition's current or desired count. Moving,
// replacing and restoring replicas protects data and must always be possible.
func replicaGrowth(i *metadata.Image, p *metadata.Partition, targets int) int {
	if p == nil || p.RaftGroup == metadata.MetaRaftGroup || topicOf(i, p.TopicID).Internal {
		return 0
	}

	readers := len(p.Replicas) - p.ReplicationFactor()
	current := len(p.Replicas) + len(p.Leaving)
	desired := p.TargetVoters + readers
	return max(0, targets-max(current, desired))
}

func settingsGrowth(resource string, before map[string]string, set map[string]*string, replace bool) int {
	after := metadata.MergeConfigs(before, set, replace)
	return max(0, settingsSize(resource, after)-settingsSize(resource, before))
}

func quotaGrowth(i *metadata.Image, e metadata.QuotaChange) int {
	if _, has := quotasOf(i)[e.Entity]; has {
		return 0
	}

	for _, limit := range e.Set {
		if limit != nil {
			return quotaSize(e.Entity)
		}
	}
	return 0
}

func credentialGrowth(i *metadata.Image, c metadata.Credential) int {
	if old, has := i.Credentials[metadata.CredentialKey{User: c.User, Mechanism: c.Mechanism}]; has {
		return max(0, credentialSize(c)-credentialSize(old))
	}
	return credentialSize(c)
}
