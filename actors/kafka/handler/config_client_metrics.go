package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A client metrics subscription is a named, cluster-wide configuration resource (KIP-714).

// describeSubscription returns the settings of a client metrics subscription, or the defaults if it
// does not exist.
func (c *Call) describeSubscription(
	request *kmsg.DescribeConfigsRequest, want kmsg.DescribeConfigsRequestResource,
) (out []kmsg.DescribeConfigsResponseResourceConfig, err error) {
	if err := c.AuthorizeCluster(authz.DescribeConfigs); err != nil {
		return nil, err
	}
	if want.ResourceName == "" {
		return nil, protocol.Errorf(kerr.InvalidRequest, "Client metrics subscription name must not be empty")
	}

	overrides := c.Cluster.Image().ClientMetrics[want.ResourceName]
	for i := range configdef.ClientMetricsSettings {
		d := &configdef.ClientMetricsSettings[i]
		if !isSettingRequested(want.ConfigNames, d.Name) {
			continue
		}

		synonyms := []configSynonym{{name: d.Name, value: d.Default, source: kmsg.ConfigSourceDefaultConfig}}
		if value, ok := overrides[d.Name]; ok {
			override := configSynonym{name: d.Name, value: value, source: kmsg.ConfigSourceClientMetricsConfig}
			synonyms = append([]configSynonym{override}, synonyms...)
		}
		out = append(out, describeConfig(request, d, synonyms))
	}
	return out, nil
}

// alterSubscription validates and commits a change to a client metrics subscription. A nil value
// deletes a setting, and deleting the last setting deletes the subscription.
func (c *Call) alterSubscription(ctx context.Context, name string, a configChange) error {
	if err := c.AuthorizeCluster(authz.AlterConfigs); err != nil {
		return err
	}
	if name == "" {
		return protocol.Errorf(kerr.InvalidRequest, "Subscription name can't be empty")
	}

	for name, value := range a.set {
		if value == nil && a.replace {
			return protocol.Errorf(kerr.InvalidRequest, "Null value not supported for : %s", name)
		}
		if d := configdef.ClientMetrics(name); d != nil && value != nil {
			if err := canonicalize(d, value); err != nil {
				return err
			}
		}
	}

	after := metadata.MergeConfigs(c.Cluster.Image().ClientMetrics[name], a.set, a.replace)
	if err := clientmetrics.Check(after); err != nil {
		return err
	}

	change := metadata.Command{
		AlterClientMetrics: &metadata.AlterClientMetrics{
			Name: name, Set: a.set, Replace: a.replace, Precondition: a.precondition,
		},
	}
	if a.validateOnly {
		return nil
	}
	return submitCommand(ctx, c.Cluster, change)
}
