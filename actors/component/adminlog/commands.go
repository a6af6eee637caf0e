package adminlog

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// TrackCommand returns a function that logs the outcome of a command for the Requester of ctx. Call
// it before the submission, because the image then still has the old values and names.
func TrackCommand(ctx context.Context, image *metadata.Image, c metadata.Command) func(metadata.Result, error) {
	return track(ctx, func() []Change { return describeCommand(image, c) })
}

// TrackPlacement is like TrackCommand for a request from which the supervisor creates the command.
func TrackPlacement(ctx context.Context, image *metadata.Image, r supervisor.Request) func(metadata.Result, error) {
	return track(ctx, func() []Change { return describePlacement(image, r) })
}

func track(ctx context.Context, describe func() []Change) func(metadata.Result, error) {
	from := RequesterOf(ctx)
	if from.logsNothing() {
		return func(metadata.Result, error) {}
	}

	changes := slices.DeleteFunc(describe(), func(c Change) bool { return c.event == from.RequestEvent })
	return func(result metadata.Result, err error) {
		for _, change := range changes {
			if err != nil {
				from.LogUnconfirmed(change, err)
			} else if result.Err == nil {
				from.LogChange(change)
			}
		}
	}
}

func describePlacement(image *metadata.Image, r supervisor.Request) []Change {
	switch {
	case r.CreateTopic != nil:
		return []Change{topicCreated(r.CreateTopic, r.Partitions, r.ReplicationFactor)}
	case r.CreatePartitions != nil:
		return []Change{partitionsAdded(image, r.CreatePartitions, r.Partitions)}
	case r.Resize != nil:
		return []Change{partitionResized(image, r.Resize)}
	}
	return nil
}

// describeCommand returns the administrative changes in a command. It omits the commands
// that only nodes and the admin API submit, because each admin API request has its own event.
func describeCommand(image *metadata.Image, c metadata.Command) []Change {
	var change Change
	switch {
	case c.CreateTopic != nil && len(c.CreateTopic.Placement) > 0:
		change = topicCreated(c.CreateTopic, len(c.CreateTopic.Placement), len(c.CreateTopic.Placement[0]))
	case c.CreatePartitions != nil:
		change = partitionsAdded(image, c.CreatePartitions, len(c.CreatePartitions.Placement))
	case c.DeleteTopic != nil:
		name := topicName(image, c.DeleteTopic.ID)
		change = NewChange("topic.deleted", "topic deleted", "topic", name).On(authz.Delete, Topic(name))
	case c.AlterConfigs != nil && c.AlterConfigs.Topic != nil:
		change = topicConfigChanged(image, c.AlterConfigs)
	case c.AlterConfigs != nil:
		change = brokerConfigChanged(image, c.AlterConfigs)
	case c.AlterGroup != nil:
		change = groupConfigChanged(image, c.AlterGroup)
	case c.AlterClientMetrics != nil:
		change = subscriptionChanged(image, c.AlterClientMetrics)
	case c.AlterClientQuotas != nil:
		return quotasChanged(image, c.AlterClientQuotas)
	case c.AlterReplicas != nil:
		change = replicasChanged(image, c.AlterReplicas)
	case c.CancelMove != nil:
		change = NewChange("partition.reverted", "partition reassignment canceled").
			onPartition(image, c.CancelMove.RaftGroup)
	case c.UpdateFeatures != nil:
		change = featuresChanged(image, c.UpdateFeatures.Updates)
	case c.DrainNode != nil:
		change = NewChange("admin.decommission", "node decommissioning requested", "peer", c.DrainNode.Node).
			On(authz.Alter, ClusterPart(fmt.Sprint("broker ", c.DrainNode.Node)))
	default:
		return describeSecurityCommand(image, c)
	}
	return []Change{change}
}

func describeSecurityCommand(image *metadata.Image, c metadata.Command) (all []Change) {
	switch {
	case c.CreateACLs != nil:
		return aclsChanged("acl.created", "ACLs created", c.CreateACLs.ACLs)
	case c.DeleteACLs != nil:
		return aclsChanged("acl.deleted", "ACLs deleted", c.DeleteACLs.ACLs)
	case c.AlterCredentials != nil:
		for _, u := range c.AlterCredentials.Set {
			all = append(all, userChanged("user.password_set", "user password set", u.User))
		}
		for _, u := range c.AlterCredentials.Delete {
			all = append(all, userChanged("user.password_deleted", "user password deleted", u.User))
		}
	case c.AlterTokens != nil:
		return []Change{tokensChanged(image, c.AlterTokens)}
	}
	return all
}

func featuresChanged(image *metadata.Image, updates []metadata.FeatureUpdate) Change {
	formatUpdate := func(u metadata.FeatureUpdate) string { return fmt.Sprint(u.Name, "=", u.Level) }
	formatCurrent := func(u metadata.FeatureUpdate) string { return fmt.Sprint(u.Name, "=", image.Feature(u.Name)) }
	var resources []authz.Resource
	for _, u := range updates {
		resources = append(resources, ClusterPart("feature "+formatUpdate(u)))
	}

	change := NewChange("feature.changed", "feature levels changed",
		"features", List(updates, formatUpdate), "previous", List(updates, formatCurrent))
	return change.On(authz.Alter, resources...)
}

func tokensChanged(image *metadata.Image, c *metadata.AlterTokens) Change {
	var resources []authz.Resource
	for _, t := range c.Create {
		resources = append(resources, ClusterPart("token "+t.ID+" of "+t.Owner))
	}
	for _, id := range slices.Concat(slices.Sorted(maps.Keys(c.Expire)), c.Delete) {
		resources = append(resources, ClusterPart("token "+id+" of "+image.Tokens[id].Owner))
	}

	change := NewChange("token.changed", "delegation tokens changed",
		"created", len(c.Create), "expiry_changed", len(c.Expire), "deleted", len(c.Delete),
		"tokens", List(resources, func(r authz.Resource) string { return r.Name }))
	return change.On(authz.Alter, resources...)
}

func aclsChanged(event, message string, acls []metadata.ACL) (all []Change) {
	for chunk := range slices.Chunk(acls, maxLoggedItems) {
		var resources []authz.Resource
		for _, a := range chunk {
			resources = append(resources, ClusterPart("acl "+formatLoggedACL(a)))
		}
		change := NewChange(event, message, "acls", List(chunk, formatLoggedACL))
		all = append(all, change.On(authz.Alter, resources...))
	}
	return all
}

func userChanged(event, message, user string) Change {
	return NewChange(event, message, "user", Label(user)).On(authz.Alter, ClusterPart("user "+user))
}

func topicCreated(t *metadata.CreateTopic, partitions, replicas int) Change {
	settings := List(slices.Sorted(maps.Keys(t.Configs)), func(k string) string { return k + "=" + t.Configs[k] })
	return NewChange("topic.created", "topic created", "topic", Label(t.Name), "partition_count", partitions,
		"replication_factor", replicas, "settings", settings).On(authz.Create, Topic(t.Name))
}

func partitionsAdded(image *metadata.Image, c *metadata.CreatePartitions, added int) Change {
	name := topicName(image, c.ID)
	return NewChange("topic.partitions_added", "partitions added", "topic", name,
		"from", c.From, "to", c.From+added).On(authz.Alter, Topic(name))
}

func replicasChanged(image *metadata.Image, c *metadata.AlterReplicas) Change {
	voters := slices.DeleteFunc(slices.Clone(c.Targets),
		func(t metadata.Target) bool { return t.Role != metadata.Voter })
	nodes := List(voters, func(t metadata.Target) string { return fmt.Sprint(t.Node) })

	if c.RaftGroup == metadata.MetaRaftGroup {
		return NewChange("quorum.voters_changed", "metadata voters changed", "voters", nodes)
	}
	change := NewChange("partition.reassigned", "partition reassignment requested", "voters", nodes)
	return change.onPartition(image, c.RaftGroup)
}

func partitionResized(image *metadata.Image, r *supervisor.Resize) Change {
	change := NewChange("partition.reassigned", "partition reassignment requested", "replication_factor", r.Voters)
	return change.onPartition(image, r.RaftGroup)
}

// onPartition adds a Raft group's partition to a change, unless it was deleted.
func (c Change) onPartition(image *metadata.Image, id storage.RaftGroupID) Change {
	p := image.RaftGroup(id)
	if p == nil {
		return c
	}
	c.attrs = append(c.attrs, "topic", p.Topic, "partition", p.Index)
	return c.On(authz.Alter, Topic(p.Topic))
}

// topicName returns "" for an unknown topic, whose command will be rejected.
func topicName(image *metadata.Image, id metadata.TopicID) string {
	if t := image.ByID[id]; t != nil {
		return t.Name
	}
	return ""
}

func formatLoggedACL(a metadata.ACL) string {
	return fmt.Sprintf("%s %s from %s to %s %s:%s:%s", kmsg.ACLPermissionType(a.Permission), a.Principal, a.Host,
		kmsg.ACLOperation(a.Operation), kmsg.ACLResourceType(a.Kind), kmsg.ACLResourcePatternType(a.Pattern), a.Name)
}
