package handler

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// groupLayers returns the values of a group's setting, the one that counts first: its own, then
// those of the broker setting that is for all groups.
func groupLayers(c Cluster, id string, d *configdef.Setting) (all []layer) {
	if own, ok := c.Image().GroupOverride(id, d.Name); ok {
		all = append(all, layer{d.Name, own.Text(), kmsg.ConfigSourceGroupConfig})
	}
	if d.Broker == "" {
		return append(all, layer{d.Name, d.Default, kmsg.ConfigSourceDefaultConfig})
	}
	return append(all, brokerLayers(c, c.Self(), configdef.Broker(d.Broker))...)
}

// GroupSetting returns the effective value of an integer group setting.
func GroupSetting(c Cluster, id, name string) int64 { return groupValue(c, id, name).Int() }

// groupValue returns the group's own value, or else the broker's value, or else the default.
func groupValue(c Cluster, id, name string) configdef.Value {
	if own, ok := c.Image().GroupOverride(id, name); ok {
		return own
	}
	d := configdef.Group(name)
	if d.Broker == "" {
		return d.DefaultValue()
	}
	return c.Setting(d.Broker)
}

var errNoGroupName = protocol.Errorf(kerr.InvalidRequest, "Default group resources are not allowed.")

// describeGroupConfigs lists the settings of a group, whether or not there is one of this id.
func (c *Call) describeGroupConfigs(request *kmsg.DescribeConfigsRequest, want kmsg.DescribeConfigsRequestResource) (out []kmsg.DescribeConfigsResponseResourceConfig, err error) {
	if !c.decide(authz.DescribeConfigs, authz.Group, want.ResourceName) {
		return nil, errGroupDenied
	}
	if want.ResourceName == "" {
		return nil, errNoGroupName
	}
	for i := range configdef.GroupSettings {
		if d := &configdef.GroupSettings[i]; asksFor(want.ConfigNames, d.Name) {
			out = append(out, describeConfig(request, d, groupLayers(c.Cluster, want.ResourceName, d)))
		}
	}
	return out, nil
}

// alterGroupConfigs checks and submits a change; a nil value removes the setting.
func (c *Call) alterGroupConfigs(ctx context.Context, id string, set map[string]*string, replace, validateOnly bool) error {
	if !c.decide(authz.AlterConfigs, authz.Group, id) {
		return errGroupDenied
	}
	if id == "" {
		return errNoGroupName
	}
	for name, value := range set {
		if err := checkGroupConfig(c.Cluster, name, value); err != nil {
			return err
		}
	}
	change := metadata.Command{AlterGroup: &metadata.AlterGroup{Group: id, Set: set, Replace: replace}}
	if rejected := c.Cluster.Image().CheckCommandSupported(&change); rejected != nil {
		return rejected
	}
	if validateOnly {
		return nil
	}
	return submit(ctx, c.Cluster, change)
}

// checkGroupConfig validates a group setting against the broker's limits, and replaces *value with
// its canonical text.
func checkGroupConfig(c BrokerConfig, name string, value *string) *protocol.Error {
	if value == nil {
		return nil // only what remains is checked, as in Kafka
	}
	d := configdef.Group(name)
	if d == nil {
		return protocol.Errorf(kerr.InvalidConfig, "Unknown group config name: %s", name)
	}
	v, err := d.Parse(*value)
	if err != nil {
		return err
	}
	*value = v.Text()
	if name == configdef.DeadLetterTopic && *value != "" {
		if err := metadata.ValidateTopicName(*value); err != nil {
			return protocol.Errorf(kerr.InvalidConfig, "%s: %s", name, err.Detail)
		}
	}
	low, high := configdef.BoundsOf(name)
	if d.Broker == "" || low == "" && high == "" {
		return nil
	}
	least, limit := int64(0), int64(math.MaxInt64)
	if low != "" {
		least = setting(c, low)
	}
	if high != "" {
		limit = setting(c, high)
	}
	if n := v.Int(); n < least || n > limit {
		return protocol.Errorf(kerr.InvalidConfig, "%s must be in the range %d to %d inclusive. (%s, %s)", name, least, limit, low, high)
	}
	return nil
}
