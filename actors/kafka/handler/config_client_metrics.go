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

// Subscriptions of clients' metrics are settings by name (KIP-714), which belong to the cluster.

// describeSubscription lists the settings of a subscription, whether or not there is one.
func (c *Call) describeSubscription(request *kmsg.DescribeConfigsRequest, want kmsg.DescribeConfigsRequestResource) (out []kmsg.DescribeConfigsResponseResourceConfig, err error) {
	if err := c.ClusterWide(authz.DescribeConfigs); err != nil {
		return nil, err
	}
	if want.ResourceName == "" {
		return nil, protocol.Errorf(kerr.InvalidRequest, "Client metrics subscription name must not be empty")
	}
	own := c.Cluster.Image().ClientMetrics[want.ResourceName]
	for i := range configdef.ClientMetricsSettings {
		d := &configdef.ClientMetricsSettings[i]
		if !asksFor(want.ConfigNames, d.Name) {
			continue
		}
		layers := []layer{{d.Name, d.Default, kmsg.ConfigSourceDefaultConfig}}
		if value, ok := own[d.Name]; ok {
			layers = append([]layer{{d.Name, value, kmsg.ConfigSourceClientMetricsConfig}}, layers...)
		}
		out = append(out, describeConfig(request, d, layers))
	}
	return out, nil
}

// alterSubscription checks and submits a change; a nil value removes the setting, and without
// settings there is no subscription.
func (c *Call) alterSubscription(ctx context.Context, name string, a configChange) error {
	if err := c.ClusterWide(authz.AlterConfigs); err != nil {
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
	if err := clientmetrics.Check(changed(c.Cluster.Image().ClientMetrics[name], a.set, a.replace)); err != nil {
		return err
	}
	change := metadata.Command{AlterClientMetrics: &metadata.AlterClientMetrics{Name: name, Set: a.set, Replace: a.replace, Basis: a.basis}}
	if refused := c.Cluster.Image().CheckCommandSupported(&change); refused != nil {
		return refused
	}
	if a.validateOnly {
		return nil
	}
	return submit(ctx, c.Cluster, change)
}
