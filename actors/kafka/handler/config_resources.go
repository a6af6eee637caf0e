package handler

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// resource is what configs belong to: a topic, or a broker (DefaultNode for all).
type resource struct {
	topic *metadata.Topic
	node  metadata.NodeID
}

// resourceOf finds the resource that a request names to do something to its configs.
func (c *Call) resourceOf(o authz.Operation, kind kmsg.ConfigResourceType, name string) (resource, *protocol.Error) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		t, err := c.Topic(name, [16]byte{}, false, o)
		if invalid := metadata.ValidateTopicName(name); invalid != nil && err != errTopicDenied {
			return resource{}, invalid
		}
		return resource{topic: t}, err
	case kmsg.ConfigResourceTypeBroker:
		if err := c.ClusterWide(o); err != nil {
			return resource{}, err
		}
		if name == "" {
			return resource{node: metadata.DefaultNode}, nil
		}
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil {
			return resource{}, protocol.Errorf(kerr.InvalidRequest, "Broker id must be an integer, but it is: %s", name)
		}
		if c.Cluster.Image().Nodes[metadata.NodeID(id)] == nil {
			return resource{}, protocol.Errorf(kerr.InvalidRequest, "there is no broker %q", name)
		}
		return resource{node: metadata.NodeID(id)}, nil
	}
	return resource{}, protocol.Errorf(kerr.InvalidRequest, "Unexpected resource type %s: topics, brokers, groups and client metrics have configs here", kind)
}

// configured is a resource that has configs, as a key: however a request writes its name.
type configured struct {
	kind kmsg.ConfigResourceType
	name string
}

// configuredBy returns the resource that is meant by a name. Nodes are numbers: 1, 01 and +1 are
// the same one.
func configuredBy(kind kmsg.ConfigResourceType, name string) configured {
	if kind == kmsg.ConfigResourceTypeBroker || kind == kmsg.ConfigResourceTypeBrokerLogger {
		if id, err := strconv.ParseInt(name, 10, 32); err == nil {
			name = strconv.FormatInt(id, 10)
		}
	}
	return configured{kind, name}
}

// mostGroupsMade is the most groups, and subscriptions of client metrics, without settings of their
// own that one request may describe. Any name is one of those, and each has an answer of thousands
// of bytes for a few that are asked; of topics, nodes and groups with settings there are only so
// many.
const mostGroupsMade = 1000

var errTooManyGroups = protocol.Errorf(kerr.PolicyViolation,
	"One request describes at most %d groups without settings of their own: ask for the others in another one", mostGroupsMade)

// bare reports whether a resource is one that only its name has made.
func bare(i *metadata.Image, r kmsg.DescribeConfigsRequestResource) bool {
	switch r.ResourceType {
	case kmsg.ConfigResourceTypeGroupConfig:
		return i.GroupConfigs[r.ResourceName] == nil
	case kmsg.ConfigResourceTypeClientMetrics:
		return i.ClientMetrics[r.ResourceName] == nil
	}
	return false
}

// layer is a value that a setting has somewhere: by whose name, and who set it.
type layer struct {
	name   string
	value  string
	source kmsg.ConfigSource
}

// topicLayers returns the values of a topic's setting, the one that counts first: the topic's own,
// then those of the broker setting that is its default.
func topicLayers(c Cluster, t *metadata.Topic, d *configdef.Setting) (all []layer) {
	if own, ok := d.Stored(t.Configs); ok {
		all = append(all, layer{d.Name, own.Text(), kmsg.ConfigSourceDynamicTopicConfig})
	}
	b := configdef.Broker(d.Broker)
	if b == nil {
		return append(all, layer{d.Name, d.Default, kmsg.ConfigSourceDefaultConfig})
	}
	all = append(all, brokerLayers(c, c.Self(), b)...)
	if all[0].source != kmsg.ConfigSourceDynamicTopicConfig {
		// some follow a second broker setting, as retention.ms does
		all[0].value = c.TopicSetting(t, d.Name).Text()
	}
	return all
}

// brokerLayers returns the values that a broker setting has for a node, the one that counts first.
func brokerLayers(c Cluster, node metadata.NodeID, d *configdef.Setting) (all []layer) {
	image := c.Image()
	own, of := image.NodeConfigs[node], image.NodeConfigs[metadata.DefaultNode]
	if v, ok := d.Stored(own); ok && node != metadata.DefaultNode {
		all = append(all, layer{d.Name, v.Text(), kmsg.ConfigSourceDynamicBrokerConfig})
	}
	if v, ok := d.Stored(of); ok {
		all = append(all, layer{d.Name, v.Text(), kmsg.ConfigSourceDynamicDefaultBrokerConfig})
	}
	if v, ok := c.StaticSetting(d.Name); ok && node == c.Self() {
		all = append(all, layer{d.Name, v, kmsg.ConfigSourceStaticBrokerConfig})
	}
	return append(all, layer{d.Name, d.Default, kmsg.ConfigSourceDefaultConfig})
}

// topicValue returns the value of a topic setting that counts, and where it comes from.
func topicValue(c Cluster, t *metadata.Topic, d *configdef.Setting) (string, kmsg.ConfigSource) {
	l := topicLayers(c, t, d)[0]
	return l.value, l.source
}

// brokerValue returns the value of a broker setting that counts for a node, and where it comes
// from.
func brokerValue(c Cluster, node metadata.NodeID, d *configdef.Setting) (string, kmsg.ConfigSource) {
	l := brokerLayers(c, node, d)[0]
	return l.value, l.source
}
