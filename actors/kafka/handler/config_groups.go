package handler

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// groupSynonyms returns the values of a group setting in order of precedence: the group's override,
// then the values of the corresponding broker setting.
func groupSynonyms(c Cluster, id string, d *configdef.Setting) (all []configSynonym) {
	if override, ok := c.Image().GroupOverride(id, d.Name); ok {
		all = append(all, configSynonym{d.Name, override.Text(), kmsg.ConfigSourceGroupConfig})
	}
	if d.Broker == "" {
		return append(all, configSynonym{d.Name, d.Default, kmsg.ConfigSourceDefaultConfig})
	}
	return append(all, brokerSynonyms(c, c.Self(), configdef.Broker(d.Broker))...)
}

// GroupSetting returns the effective value of an integer group setting.
func GroupSetting(c Cluster, id, name string) int64 { return groupValue(c, id, name).Int() }

// groupValue returns the group's own value, or else the broker's value, or else the default.
func groupValue(c Cluster, id, name string) configdef.Value {
	if override, ok := c.Image().GroupOverride(id, name); ok {
		return override
	}
	d := configdef.Group(name)
	if d.Broker == "" {
		return d.DefaultValue()
	}
	return c.Setting(d.Broker)
}

var errNoGroupName = protocol.Errorf(kerr.InvalidRequest, "Default group resources are not allowed.")

// describeGroupConfigs returns a group's settings. The group does not have to exist.
func (c *Call) describeGroupConfigs(
	request *kmsg.DescribeConfigsRequest, want kmsg.DescribeConfigsRequestResource,
) (out []kmsg.DescribeConfigsResponseResourceConfig, err error) {
	if !c.authorize(authz.DescribeConfigs, authz.Group, want.ResourceName) {
		return nil, errGroupDenied
	}
	if want.ResourceName == "" {
		return nil, errNoGroupName
	}
	for i := range configdef.GroupSettings {
		if d := &configdef.GroupSettings[i]; isSettingRequested(want.ConfigNames, d.Name) {
			out = append(out, describeConfig(request, d, groupSynonyms(c.Cluster, want.ResourceName, d)))
		}
	}
	return out, nil
}

// alterGroupConfigs authorizes, validates and commits a change to a group's settings. A nil value
// deletes the setting.
func (c *Call) alterGroupConfigs(
	ctx context.Context, id string, set map[string]*string, replace, validateOnly bool,
) error {
	if !c.authorize(authz.AlterConfigs, authz.Group, id) {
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
	if err := c.authorizeDeadLetterChange(set); err != nil {
		return err
	}
	change := metadata.Command{AlterGroup: &metadata.AlterGroup{Group: id, Set: set, Replace: replace}}
	if rejected := c.Cluster.Image().CheckCommandSupported(&change); rejected != nil {
		return rejected
	}
	if validateOnly {
		return nil
	}
	return submitCommand(ctx, c.Cluster, change)
}

// authorizeDeadLetterChange requires Write on a new dead-letter topic, and records the client in set
// as the owner of the changed dead-letter settings. Source topics are authorized at each write,
// because the group's subscriptions can change.
func (c *Call) authorizeDeadLetterChange(set map[string]*string) *protocol.Error {
	topic := set[configdef.DeadLetterTopic]
	if topic != nil && *topic != "" && !c.authorize(authz.Write, authz.Topic, *topic) {
		return protocol.Errorf(kerr.TopicAuthorizationFailed, "setting %s requires Write on topic %q",
			configdef.DeadLetterTopic, *topic)
	}
	owner := &c.From
	if _, disabled := c.Cluster.Authorizer().(authz.AllowAll); disabled {
		owner = nil // The client may have no permissions once ACLs are enabled.
	}
	deadletter.RecordOwner(set, owner)
	return nil
}

// checkGroupConfig validates a group setting against the broker's limits, and replaces *value with
// its canonical text.
func checkGroupConfig(c BrokerConfig, name string, value *string) *protocol.Error {
	if value == nil {
		return nil // As in Kafka, deletions are not validated.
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
	minValue, maxValue := int64(0), int64(math.MaxInt64)
	if low != "" {
		minValue = intSetting(c, low)
	}
	if high != "" {
		maxValue = intSetting(c, high)
	}
	if n := v.Int(); n < minValue || n > maxValue {
		return protocol.Errorf(kerr.InvalidConfig, "%s must be in the range %d to %d inclusive. (%s, %s)",
			name, minValue, maxValue, low, high)
	}
	return nil
}
