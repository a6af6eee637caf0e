package metadata

import (
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

type callerKey struct{}

// WithCaller returns a context whose metadata changes are charged to caller (ADR 21).
func WithCaller(ctx context.Context, caller fairshare.Tenant) context.Context {
	return context.WithValue(ctx, callerKey{}, caller)
}

// CallerOf returns the tenant set by WithCaller, or the zero tenant.
func CallerOf(ctx context.Context) fairshare.Tenant {
	caller, _ := ctx.Value(callerKey{}).(fairshare.Tenant)
	return caller
}

// chargeCaller records the caller as the owner of the objects that c created or reconfigured. after is the
// unpublished result of applying c to before.
func (c *Command) chargeCaller(before, after *Image) *protocol.Error {
	// The topic commands have stored a new Topic value in after, so modifying it in place does not
	// affect a published image.
	switch op := c.operation().(type) {
	case *CreateTopic:
		if t := after.ByID[op.ID]; before.ByID[op.ID] == nil { // not a retry
			t.Owner = c.Caller.ID
			t.setPartitionOwners(0, c.Caller.ID)
		}
	case *CreatePartitions:
		after.ByID[op.ID].setPartitionOwners(op.From, c.Caller.ID)
	case *AlterConfigs:
		if op.Topic != nil {
			after.ByID[*op.Topic].Owner = c.Caller.ID
		}
	case *AlterGroup:
		addsGroup := len(after.GroupConfigs) > len(before.GroupConfigs)
		if addsGroup && !before.admitsGroupConfig(c.Caller) {
			return protocol.Errorf(kerr.PolicyViolation,
				"the maximum of %d groups with config overrides is reached: use the broker "+
					"group.consumer.* settings instead", maxGroupsWithConfigs)
		}
		after.setGroupOwner(op.Group, c.Caller.ID)
	}
	return nil
}

// PartitionOwner returns the tenant to which a partition and its replicas are charged.
func (t *Topic) PartitionOwner(index int) fairshare.ID {
	if index >= len(t.PartitionOwners) {
		return 0
	}
	return t.PartitionOwners[index]
}

// setPartitionOwners records the owner of the new partitions, which start at index from.
func (t *Topic) setPartitionOwners(from int, owner fairshare.ID) {
	if owner == 0 {
		return
	}

	owners := make([]fairshare.ID, len(t.Partitions))
	copy(owners, t.PartitionOwners)
	for i := from; i < len(owners); i++ {
		owners[i] = owner
	}
	t.PartitionOwners = owners
}

// admitsGroupConfig reports whether t may configure another group. Replicas must agree on the result, so a change to
// fairshare.Usage.Load requires a new feature level.
func (i *Image) admitsGroupConfig(t fairshare.Tenant) bool {
	if len(i.GroupConfigs) < maxGroupsWithConfigs {
		return true
	}
	return i.groupConfigUsage().Load(t, maxGroupsWithConfigs) < maxGroupsWithConfigs
}

func (i *Image) groupConfigUsage() *fairshare.Usage {
	var usage fairshare.Usage
	for group := range i.GroupConfigs {
		usage.Add(fairshare.Tenant{ID: i.GroupOwners[group]}, 1)
	}
	return &usage
}

// PoolLevels measures the objects whose number the state machine limits.
func (i *Image) PoolLevels() []fairshare.Level {
	var tokens fairshare.Usage
	for _, t := range i.Tokens {
		tokens.Add(fairshare.Tenant{ID: fairshare.IDOf(t.Requester)}, 1)
	}
	perRequester := tokens.Level("principal_delegation_tokens", maxTokensPerRequester)
	perRequester.Used = perRequester.TenantUsed

	acls := fairshare.Level{Pool: "acls", Capacity: MaxACLs}
	if i.ACLs != nil {
		principal, n := fairshare.Largest(i.ACLs.ByPrincipal, func(all []ACL) int64 { return int64(len(all)) })
		acls.Used = int64(i.ACLs.Count)
		acls.Tenant = fairshare.IDOf(principal)
		acls.TenantUsed = n
	}

	return []fairshare.Level{
		i.groupConfigUsage().Level("group_configs", maxGroupsWithConfigs),
		tokens.Level("delegation_tokens", MaxTokens),
		perRequester,
		acls,
		{Pool: "client_metrics_subscriptions", Used: int64(len(i.ClientMetrics)), Capacity: maxClientMetrics},
	}
}

func (i *Image) setGroupOwner(group string, owner fairshare.ID) {
	if i.GroupConfigs[group] == nil {
		owner = 0
	}
	if i.GroupOwners[group] == owner {
		return
	}

	owners := make(map[string]fairshare.ID, len(i.GroupOwners)+1)
	maps.Copy(owners, i.GroupOwners)
	owners[group] = owner
	if owner == 0 {
		delete(owners, group)
	}

	i.GroupOwners = owners
	if len(owners) == 0 {
		i.GroupOwners = nil
	}
}
