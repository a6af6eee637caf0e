package controller

import (
	"cmp"
	"maps"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// mostWeight bounds what clients have the metadata keep, all kinds together: its snapshot must fit
// one frame of actors/transport, of 192 MiB. The rest of that is for what is never refused: nodes, the
// cluster's own topics, replicas that move, and what a newer build keeps.
const mostWeight = 128 << 20

// scale weighs the metadata where it leads, before a command is proposed. Nothing that is applied
// depends on it, so builds agree without a level, and a log that is heavier already is replayed.
type scale struct {
	mu      sync.Mutex
	weighed *metadata.Image // nil before the first command that adds something
	weight  int             // of that image
	coming  int             // what proposals add
	altered map[any]int     // how many of them change the settings of something; see subject
}

// admit takes room for a command, or tells why there is none. give is to be called at its outcome.
func (s *scale) admit(c *metadata.Command, image func() *metadata.Image) (give func(), _ *protocol.Error) {
	of := subject(c)
	changing, before := s.alter(of, 1) > 1, image()
	if changing { // what the image has of these settings may be gone by then: all that is set counts
		before = &metadata.Image{}
	}
	more := adds(before, c)
	if err := s.take(more, image); err != nil {
		s.alter(of, -1)
		return nil, err
	}
	return func() { s.give(more); s.alter(of, -1) }, nil
}

// subject stands for that whose settings a command changes; nil if it changes none.
func subject(c *metadata.Command) any {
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

// alter notes that a change of settings begins (1) or ends (-1), and returns how many of them are
// under way then.
func (s *scale) alter(of any, n int) int {
	if of == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.altered == nil {
		s.altered = make(map[any]int)
	}
	if s.altered[of] += n; s.altered[of] == 0 {
		delete(s.altered, of)
	}
	return s.altered[of]
}

// take tells why there is no room for so much more; nil if there is, which is then taken. The image
// is asked for under the lock: what has been given back is in it.
func (s *scale) take(more int, image func() *metadata.Image) *protocol.Error {
	if more == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := image()
	s.weight += gained(cmp.Or(s.weighed, &metadata.Image{}), now)
	s.weighed = now
	if n := s.weight + s.coming + more; n > mostWeight {
		return protocol.Errorf(kerr.PolicyViolation, "The cluster's metadata would take %d bytes, more than the %d with which nodes are sure to catch up: "+
			"delete topics, settings, ACLs, quotas, users or tokens first", n, mostWeight)
	}
	s.coming += more
	return nil
}

// give tells that a command for which room was taken has its outcome.
func (s *scale) give(more int) {
	if more == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.coming -= more
}

// adds is the weight that a command adds to an image; 0 for those that must always be possible.
func adds(i *metadata.Image, c *metadata.Command) int {
	switch {
	case c.CreateTopic != nil && !c.CreateTopic.Internal:
		t := c.CreateTopic
		return topicWeight(t.Name, &metadata.Topic{Configs: t.Configs}) + placed(t.Name, t.Placement)
	case c.CreatePartitions != nil:
		return placed(topicOf(i, c.CreatePartitions.ID).Name, c.CreatePartitions.Placement)
	case c.AlterReplicas != nil:
		return addsReplicas(i, i.RaftGroup(c.AlterReplicas.RaftGroup), len(c.AlterReplicas.Targets))
	case c.AlterConfigs != nil && c.AlterConfigs.Topic != nil:
		t := topicOf(i, *c.AlterConfigs.Topic)
		return addsSettings(t.Name, t.Configs, c.AlterConfigs.Set, c.AlterConfigs.Replace)
	case c.AlterConfigs != nil && c.AlterConfigs.Node != nil:
		return addsSettings("", i.NodeConfigs[*c.AlterConfigs.Node], c.AlterConfigs.Set, c.AlterConfigs.Replace)
	case c.AlterGroup != nil:
		return addsSettings(c.AlterGroup.Group, i.GroupConfigs[c.AlterGroup.Group], c.AlterGroup.Set, c.AlterGroup.Replace)
	case c.AlterClientMetrics != nil:
		m := c.AlterClientMetrics
		return addsSettings(m.Name, i.ClientMetrics[m.Name], m.Set, m.Replace)
	case c.CreateACLs != nil:
		return sum(c.CreateACLs.ACLs, aclWeight)
	case c.AlterClientQuotas != nil:
		return sum(c.AlterClientQuotas.Entries, func(e metadata.QuotaChange) int { return addsQuota(i, e) })
	case c.AlterCredentials != nil:
		return sum(c.AlterCredentials.Set, func(set metadata.Credential) int { return addsCredential(i, set) })
	case c.AlterTokens != nil:
		return sum(c.AlterTokens.Create, tokenWeight)
	}
	return 0
}

// topicOf returns a topic, an empty one if there is none: it may be on its way.
func topicOf(i *metadata.Image, id metadata.TopicID) *metadata.Topic {
	return cmp.Or(i.ByID[id], &metadata.Topic{})
}

func placed(topic string, placement [][]metadata.NodeID) int {
	return sum(placement, func(nodes []metadata.NodeID) int { return partitionWeight(topic, len(nodes), len(nodes)) })
}

// addsReplicas counts only those beyond what a partition has or should have: to move, replace and
// fill up is how the cluster keeps its records.
func addsReplicas(i *metadata.Image, p *metadata.Partition, targets int) int {
	if p == nil || p.RaftGroup == metadata.MetaRaftGroup || topicOf(i, p.TopicID).Internal {
		return 0
	}
	readers := len(p.Replicas) - p.Voters()
	return max(0, targets-max(len(p.Replicas)+len(p.Leaving), p.Wanted+readers)) * replicaBytes
}

func addsSettings(of string, before map[string]string, set map[string]*string, replace bool) int {
	after := make(map[string]string)
	if !replace {
		maps.Copy(after, before)
	}
	for name, value := range set {
		if delete(after, name); value != nil {
			after[name] = *value
		}
	}
	return max(0, settingsWeight(of, after)-settingsWeight(of, before))
}

func addsQuota(i *metadata.Image, e metadata.QuotaChange) int {
	if _, has := quotasOf(i)[e.Entity]; has {
		return 0
	}
	for _, limit := range e.Set {
		if limit != nil {
			return quotaWeight(e.Entity)
		}
	}
	return 0
}

func addsCredential(i *metadata.Image, c metadata.Credential) int {
	if was, has := i.Credentials[metadata.CredentialOf{User: c.User, Mechanism: c.Mechanism}]; has {
		return max(0, credentialWeight(c)-credentialWeight(was))
	}
	return credentialWeight(c)
}
