package metadata

import "github.com/troupe-mq/troupe/raft/partition"

// RegistryOwns reports whether topic is Schemas and a registered node, even a stopped one, has the
// schema registry enabled. The topic need not exist.
func (i *Image) RegistryOwns(topic string) bool {
	if topic != Schemas {
		return false
	}
	for _, n := range i.Nodes {
		if n.RegistryURL != "" {
			return true
		}
	}
	return false
}

// RetentionPolicy returns the policy that retention must apply to t. It never deletes the
// registry's records, whose topic can have been created with another cleanup.policy.
func (i *Image) RetentionPolicy(t *Topic) partition.Policy {
	policy := t.Settings().Policy
	policy.Delete = policy.Delete && !i.RegistryOwns(t.Name)
	return policy
}
