package handler

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// This file implements clusterinfo.RemovalTag for settings.

// checkRemovalsMatch rejects a change that removes a setting or a list item that its resource
// lacks. It records the removed settings in precondition.
func (c *Call) checkRemovalsMatch(
	ctx context.Context, want kmsg.IncrementalAlterConfigsRequestResource, current settingLookup,
	precondition metadata.ConfigPrecondition,
) *protocol.Error {
	stored, err := c.alterableSettings(ctx, want.ResourceType, want.ResourceName)
	if err != nil {
		return err
	}

	for _, config := range want.Configs {
		switch config.Op {
		case kmsg.IncrementalAlterConfigOpDelete:
			precondition.Record(stored, config.Name)
			if _, isSet := stored[config.Name]; !isSet {
				return notSetError(config.Name)
			}
		case kmsg.IncrementalAlterConfigOpSubtract:
			_, value := current(config.Name)
			items := configdef.List(value)
			for _, item := range configdef.List(*config.Value) {
				if !slices.Contains(items, item) {
					return protocol.Errorf(kerr.ResourceNotFound,
						"nothing was changed, because %s does not contain %.100q", config.Name, item)
				}
			}
		}
	}
	return nil
}

func notSetError(name string) *protocol.Error {
	return protocol.Errorf(kerr.ResourceNotFound, "nothing was changed, because it has no %.100s of its own", name)
}

// alterableSettings returns the committed settings of a resource that the client may alter.
func (c *Call) alterableSettings(
	ctx context.Context, kind kmsg.ConfigResourceType, name string,
) (map[string]string, *protocol.Error) {
	switch kind {
	case kmsg.ConfigResourceTypeGroupConfig:
		if !c.authorize(authz.AlterConfigs, authz.Group, name) {
			return nil, errGroupDenied
		}
		err := syncMetadata(ctx, c.Cluster) // The request has done so only for the other types.
		return c.Cluster.Image().GroupConfigs[name], err
	case kmsg.ConfigResourceTypeClientMetrics:
		return c.Cluster.Image().ClientMetrics[name], c.AuthorizeCluster(authz.AlterConfigs)
	}

	target, err := c.resolveConfigResource(authz.AlterConfigs, kind, name)
	if target.topic != nil {
		return target.topic.Configs, err
	}
	return c.Cluster.Image().NodeConfigs[target.node], err
}
