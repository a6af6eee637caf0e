package handler

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// logMetadataChanges wraps c.Cluster so that every metadata change is logged with its principal,
// regardless of the handler that submits it. It skips frequent requests that change no metadata.
func (c *Call) logMetadataChanges() {
	switch kmsg.Key(c.Body.Key()) {
	case kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.ShareAcknowledge, kmsg.OffsetCommit, kmsg.Heartbeat:
		// No wrapper is needed.
	default:
		c.Cluster = &loggingCluster{Cluster: c.Cluster, from: c.requester()}
	}
}

// loggingCluster logs the changes that one request makes through a Cluster.
type loggingCluster struct {
	Cluster
	from requester
}

// Submit implements MetadataStore.
func (l *loggingCluster) Submit(ctx context.Context, command metadata.Command) (metadata.Result, error) {
	changes := describeCommand(l.Image(), command) // a deleted topic has no name afterward
	result, err := l.Cluster.Submit(ctx, command)
	l.logOutcome(changes, result, err)
	return result, err
}

// Place implements ReplicaPlacer.
func (l *loggingCluster) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	var changes []adminChange
	switch {
	case r.CreateTopic != nil:
		changes = append(changes, topicCreated(r.CreateTopic, r.Partitions, r.ReplicationFactor))
	case r.CreatePartitions != nil:
		changes = append(changes, partitionsAdded(l.Image(), r.CreatePartitions, r.Partitions))
	case r.Resize != nil:
		changes = append(changes, partitionResized(l.Image(), r.Resize))
	}

	result, err := l.Cluster.Place(ctx, r)
	l.logOutcome(changes, result, err)
	return result, err
}

// SetLogLevel implements BrokerConfig.
func (l *loggingCluster) SetLogLevel(level string) {
	l.from.logChange(newAdminChange("admin.log.level", "changing log level", "to", level))
	l.Cluster.SetLogLevel(level)
}

func (l *loggingCluster) logOutcome(changes []adminChange, result metadata.Result, err error) {
	for _, change := range changes {
		if err != nil {
			l.from.log.Warn("administrative change was not confirmed and may still be applied",
				l.from.attrs("admin.unconfirmed", append(change.attrs, "change", change.event, "error", err)...)...)
		} else if result.Err == nil {
			l.from.logChange(change)
		}
	}
}

// describeCommand returns the administrative changes in a command that a handler submits.
func describeCommand(image *metadata.Image, c metadata.Command) []adminChange {
	var change adminChange
	switch {
	case c.CreateTopic != nil && len(c.CreateTopic.Placement) > 0:
		change = topicCreated(c.CreateTopic, len(c.CreateTopic.Placement), len(c.CreateTopic.Placement[0]))
	case c.CreatePartitions != nil:
		change = partitionsAdded(image, c.CreatePartitions, len(c.CreatePartitions.Placement))
	case c.DeleteTopic != nil:
		change = newAdminChange("topic.deleted", "topic deleted", "topic", topicNameLookup(image)(c.DeleteTopic.ID))
	case c.AlterConfigs != nil && c.AlterConfigs.Topic != nil:
		change = newAdminChange("topic.config_changed", "topic configuration changed",
			"topic", topicNameLookup(image)(*c.AlterConfigs.Topic), "settings", formatChanges(c.AlterConfigs.Set),
			"replace_all", c.AlterConfigs.Replace)
	case c.AlterConfigs != nil:
		change = brokerConfigChanged(c.AlterConfigs)
	case c.AlterGroup != nil:
		change = newAdminChange("group.config_changed", "group configuration changed",
			"group", logLabel(c.AlterGroup.Group), "settings", formatChanges(c.AlterGroup.Set))
	case c.AlterClientMetrics != nil:
		change = newAdminChange("client_metrics.changed", "client metrics subscription changed",
			"subscription", logLabel(c.AlterClientMetrics.Name), "settings", formatChanges(c.AlterClientMetrics.Set))
	case c.AlterReplicas != nil:
		change = replicasChanged(image, c.AlterReplicas)
	case c.CancelMove != nil:
		change = newAdminChange("partition.reverted", "partition reassignment canceled",
			partitionAttrs(image, c.CancelMove.RaftGroup)...)
	case c.UpdateFeatures != nil:
		formatUpdate := func(u metadata.FeatureUpdate) string { return fmt.Sprint(u.Name, "=", u.Level) }
		change = newAdminChange("feature.changed", "feature levels changed",
			"features", logList(c.UpdateFeatures.Updates, formatUpdate))
	case c.DrainNode != nil:
		change = newAdminChange("admin.decommission", "node decommissioning requested", "peer", c.DrainNode.Node)
	default:
		return describeSecurityCommand(c)
	}
	return []adminChange{change}
}

func describeSecurityCommand(c metadata.Command) (all []adminChange) {
	add := func(event, message string, attrs ...any) { all = append(all, newAdminChange(event, message, attrs...)) }
	switch {
	case c.CreateACLs != nil:
		for acls := range slices.Chunk(c.CreateACLs.ACLs, maxLoggedItems) {
			add("acl.created", "ACLs created", "acls", logList(acls, formatLoggedACL))
		}
	case c.DeleteACLs != nil:
		for acls := range slices.Chunk(c.DeleteACLs.ACLs, maxLoggedItems) {
			add("acl.deleted", "ACLs deleted", "acls", logList(acls, formatLoggedACL))
		}
	case c.AlterClientQuotas != nil:
		for _, e := range c.AlterClientQuotas.Entries {
			add("quota.changed", "client quota changed", "quota_user", logLabel(e.Entity.User),
				"quota_client_id", logLabel(e.Entity.ClientID), "quota_ip", logLabel(e.Entity.IP),
				"settings", formatChanges(e.Set))
		}
	case c.AlterCredentials != nil:
		for _, u := range c.AlterCredentials.Set {
			add("user.password_set", "user password set", "user", logLabel(u.User))
		}
		for _, u := range c.AlterCredentials.Delete {
			add("user.password_deleted", "user password deleted", "user", logLabel(u.User))
		}
	case c.AlterTokens != nil:
		add("token.changed", "delegation tokens changed", "created", len(c.AlterTokens.Create),
			"expiry_changed", len(c.AlterTokens.Expire), "deleted", len(c.AlterTokens.Delete))
	}
	return all
}

func topicCreated(t *metadata.CreateTopic, partitions, replicas int) adminChange {
	settings := logList(slices.Sorted(maps.Keys(t.Configs)), func(k string) string { return k + "=" + t.Configs[k] })
	return newAdminChange("topic.created", "topic created", "topic", logLabel(t.Name), "partition_count", partitions,
		"replication_factor", replicas, "settings", settings)
}

func partitionsAdded(image *metadata.Image, c *metadata.CreatePartitions, added int) adminChange {
	return newAdminChange("topic.partitions_added", "partitions added", "topic", topicNameLookup(image)(c.ID),
		"from", c.From, "to", c.From+added)
}

// brokerConfigChanged redacts the values that can contain secrets.
func brokerConfigChanged(c *metadata.AlterConfigs) adminChange {
	set := maps.Clone(c.Set)
	for name, value := range set {
		if value != nil && configdef.VisibilityOf(name) < configdef.Logged {
			set[name] = new("[redacted]")
		}
	}

	broker := "all"
	if c.Node != nil && *c.Node != metadata.DefaultNode {
		broker = fmt.Sprint(*c.Node)
	}
	return newAdminChange("broker.config_changed", "broker configuration changed", "broker", broker,
		"settings", formatChanges(set), "replace_all", c.Replace)
}

func replicasChanged(image *metadata.Image, c *metadata.AlterReplicas) adminChange {
	voters := slices.DeleteFunc(slices.Clone(c.Targets),
		func(t metadata.Target) bool { return t.Role != metadata.Voter })
	nodes := logList(voters, func(t metadata.Target) string { return fmt.Sprint(t.Node) })

	if c.RaftGroup == metadata.MetaRaftGroup {
		return newAdminChange("quorum.voters_changed", "metadata voters changed", "voters", nodes)
	}
	change := newAdminChange("partition.reassigned", "partition reassignment requested", "voters", nodes)
	change.attrs = append(change.attrs, partitionAttrs(image, c.RaftGroup)...)
	return change
}

func partitionResized(image *metadata.Image, r *supervisor.Resize) adminChange {
	change := newAdminChange("partition.reassigned", "partition reassignment requested", "replication_factor", r.Voters)
	change.attrs = append(change.attrs, partitionAttrs(image, r.RaftGroup)...)
	return change
}

// partitionAttrs returns the log attributes of a Raft group's partition, or nil if it was deleted.
func partitionAttrs(image *metadata.Image, id storage.RaftGroupID) []any {
	if p := partitionByRaftGroup(image, id); p != nil {
		return []any{"topic", p.Topic, "partition", p.Index}
	}
	return nil
}

// formatChanges formats settings as name=value. A nil value restores the default.
func formatChanges[T any](set map[string]*T) string {
	return logList(slices.Sorted(maps.Keys(set)), func(name string) string {
		if set[name] == nil {
			return name + "=(default)"
		}
		return fmt.Sprint(name, "=", *set[name])
	})
}

func formatLoggedACL(a metadata.ACL) string {
	return fmt.Sprintf("%s %s from %s to %s %s:%s:%s", kmsg.ACLPermissionType(a.Permission), a.Principal, a.Host,
		kmsg.ACLOperation(a.Operation), kmsg.ACLResourceType(a.Kind), kmsg.ACLResourcePatternType(a.Pattern), a.Name)
}
