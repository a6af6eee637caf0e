package handler

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/supervisor"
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

// LogMirrorChanges returns a Cluster that logs and audits the changes of the named mirror like
// those of a client. Their principal is Mirror:NAME, and their address is the loopback address.
func LogMirrorChanges(c Cluster, log *slog.Logger, mirror string) Cluster {
	host := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	client := authz.Client{Principal: authz.Principal{Type: "Mirror", Name: mirror}, Host: host}
	return &loggingCluster{Cluster: c, from: requester{
		log:      log.With("mirror", mirror),
		auditLog: c.Audit(),
		request:  audit.Decision{Client: client, Service: "Mirror", API: "Sync"},
		client:   &net.IPAddr{IP: host.AsSlice()},
	}}
}

// loggingCluster logs the changes that one request or mirror makes through a Cluster.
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
	change := newAdminChange("admin.log.level", "changing log level", "from", l.LogLevel(), "to", level)
	l.from.logChange(change.on(authz.AlterConfigs, authz.ClusterResource))
	l.Cluster.SetLogLevel(level)
}

func (l *loggingCluster) logOutcome(changes []adminChange, result metadata.Result, err error) {
	for _, change := range changes {
		if err != nil {
			l.from.logUnconfirmed(change, err)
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
		name := topicNameLookup(image)(c.DeleteTopic.ID)
		change = newAdminChange("topic.deleted", "topic deleted", "topic", name).on(authz.Delete, topicResource(name))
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
		change = newAdminChange("partition.reverted", "partition reassignment canceled").
			onPartition(image, c.CancelMove.RaftGroup)
	case c.UpdateFeatures != nil:
		formatUpdate := func(u metadata.FeatureUpdate) string { return fmt.Sprint(u.Name, "=", u.Level) }
		formatCurrent := func(u metadata.FeatureUpdate) string { return fmt.Sprint(u.Name, "=", image.Feature(u.Name)) }
		change = newAdminChange("feature.changed", "feature levels changed",
			"features", logList(c.UpdateFeatures.Updates, formatUpdate),
			"previous", logList(c.UpdateFeatures.Updates, formatCurrent))
	case c.DrainNode != nil:
		change = newAdminChange("admin.decommission", "node decommissioning requested", "peer", c.DrainNode.Node).
			on(authz.Alter, clusterPart(fmt.Sprint("broker ", c.DrainNode.Node)))
	default:
		return describeSecurityCommand(image, c)
	}
	return []adminChange{change}
}

func describeSecurityCommand(image *metadata.Image, c metadata.Command) (all []adminChange) {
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
		return []adminChange{tokensChanged(image, c.AlterTokens)}
	}
	return all
}

func tokensChanged(image *metadata.Image, c *metadata.AlterTokens) adminChange {
	var resources []authz.Resource
	for _, t := range c.Create {
		resources = append(resources, clusterPart("token "+t.ID+" of "+t.Owner))
	}
	for _, id := range slices.Concat(slices.Sorted(maps.Keys(c.Expire)), c.Delete) {
		resources = append(resources, clusterPart("token "+id+" of "+image.Tokens[id].Owner))
	}

	change := newAdminChange("token.changed", "delegation tokens changed",
		"created", len(c.Create), "expiry_changed", len(c.Expire), "deleted", len(c.Delete),
		"tokens", logList(resources, func(r authz.Resource) string { return r.Name }))
	return change.on(authz.Alter, resources...)
}

func aclsChanged(event, message string, acls []metadata.ACL) (all []adminChange) {
	for chunk := range slices.Chunk(acls, maxLoggedItems) {
		var resources []authz.Resource
		for _, a := range chunk {
			resources = append(resources, clusterPart("acl "+formatLoggedACL(a)))
		}
		change := newAdminChange(event, message, "acls", logList(chunk, formatLoggedACL))
		all = append(all, change.on(authz.Alter, resources...))
	}
	return all
}

func userChanged(event, message, user string) adminChange {
	return newAdminChange(event, message, "user", logLabel(user)).on(authz.Alter, clusterPart("user "+user))
}

func topicCreated(t *metadata.CreateTopic, partitions, replicas int) adminChange {
	settings := logList(slices.Sorted(maps.Keys(t.Configs)), func(k string) string { return k + "=" + t.Configs[k] })
	return newAdminChange("topic.created", "topic created", "topic", logLabel(t.Name), "partition_count", partitions,
		"replication_factor", replicas, "settings", settings).on(authz.Create, topicResource(t.Name))
}

func partitionsAdded(image *metadata.Image, c *metadata.CreatePartitions, added int) adminChange {
	name := topicNameLookup(image)(c.ID)
	return newAdminChange("topic.partitions_added", "partitions added", "topic", name,
		"from", c.From, "to", c.From+added).on(authz.Alter, topicResource(name))
}

func replicasChanged(image *metadata.Image, c *metadata.AlterReplicas) adminChange {
	voters := slices.DeleteFunc(slices.Clone(c.Targets),
		func(t metadata.Target) bool { return t.Role != metadata.Voter })
	nodes := logList(voters, func(t metadata.Target) string { return fmt.Sprint(t.Node) })

	if c.RaftGroup == metadata.MetaRaftGroup {
		return newAdminChange("quorum.voters_changed", "metadata voters changed", "voters", nodes)
	}
	change := newAdminChange("partition.reassigned", "partition reassignment requested", "voters", nodes)
	return change.onPartition(image, c.RaftGroup)
}

func partitionResized(image *metadata.Image, r *supervisor.Resize) adminChange {
	change := newAdminChange("partition.reassigned", "partition reassignment requested", "replication_factor", r.Voters)
	return change.onPartition(image, r.RaftGroup)
}

// onPartition adds a Raft group's partition to a change, unless it was deleted.
func (c adminChange) onPartition(image *metadata.Image, id storage.RaftGroupID) adminChange {
	p := partitionByRaftGroup(image, id)
	if p == nil {
		return c
	}
	c.attrs = append(c.attrs, "topic", p.Topic, "partition", p.Index)
	return c.on(authz.Alter, topicResource(p.Topic))
}

func formatLoggedACL(a metadata.ACL) string {
	return fmt.Sprintf("%s %s from %s to %s %s:%s:%s", kmsg.ACLPermissionType(a.Permission), a.Principal, a.Host,
		kmsg.ACLOperation(a.Operation), kmsg.ACLResourceType(a.Kind), kmsg.ACLResourcePatternType(a.Pattern), a.Name)
}
