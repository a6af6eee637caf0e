package handler

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	1  sources and synonyms (KIP-226)
//	3  types and documentation (KIP-569)

// describeConfigs lists the settings of topics, brokers and whatever else has some.
func describeConfigs(c *Call) {
	request := c.Body.(*kmsg.DescribeConfigsRequest)
	r := request.ResponseKind().(*kmsg.DescribeConfigsResponse)
	resources := distinct(request.Resources, func(r kmsg.DescribeConfigsRequestResource) configured {
		return configuredBy(r.ResourceType, r.ResourceName)
	})
	made := 0 // see mostGroupsMade
	for _, want := range resources {
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = want.ResourceType, want.ResourceName
		bare := bare(c.Cluster.Image(), want)
		if bare {
			made++
		}
		err := error(errTooManyGroups)
		if !bare || made <= mostGroupsMade {
			out.Configs, err = c.describe(request, want)
		}
		out.ErrorCode, out.ErrorMessage = protocol.Code(err), protocol.Detail(err)
		r.Resources = append(r.Resources, out)
	}
	c.Answer(r)
}

// describe lists the settings of one resource.
func (c *Call) describe(request *kmsg.DescribeConfigsRequest, want kmsg.DescribeConfigsRequestResource) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	if want.ResourceType == kmsg.ConfigResourceTypeBrokerLogger {
		if err := c.ClusterWide(authz.DescribeConfigs); err != nil {
			return nil, err
		}
		if err := checkLogger(c.Cluster, want.ResourceName); err != nil {
			return nil, err
		}
		return describeLogger(c.Cluster, want.ConfigNames), nil
	}
	switch want.ResourceType {
	case kmsg.ConfigResourceTypeGroupConfig:
		return c.describeGroupConfigs(request, want)
	case kmsg.ConfigResourceTypeClientMetrics:
		return c.describeSubscription(request, want)
	}
	at, err := c.resourceOf(authz.DescribeConfigs, want.ResourceType, want.ResourceName)
	if err != nil {
		return nil, err
	}
	return describeResource(c, request, want.ConfigNames, at), nil
}

// asksFor reports whether a request names a setting, or all: no names are all, as in Kafka, whether
// the list is null or empty.
func asksFor(names []string, name string) bool {
	return len(names) == 0 || slices.Contains(names, name)
}

func describeResource(c *Call, request *kmsg.DescribeConfigsRequest, names []string, at resource) []kmsg.DescribeConfigsResponseResourceConfig {
	all := configdef.BrokerSettings
	values := func(d *configdef.Setting) []layer { return brokerLayers(c.Cluster, at.node, d) }
	if at.topic != nil {
		all = configdef.TopicSettings
		values = func(d *configdef.Setting) []layer { return topicLayers(c.Cluster, at.topic, d) }
	}
	var out []kmsg.DescribeConfigsResponseResourceConfig
	for i := range all {
		d := &all[i]
		if !asksFor(names, d.Name) {
			continue
		}
		synonyms := values(d)
		if at.topic == nil && at.node == metadata.DefaultNode && synonyms[0].source == kmsg.ConfigSourceDefaultConfig {
			continue // of all brokers together only what was set for all is told
		}
		out = append(out, describeConfig(request, d, synonyms))
	}
	if at.topic == nil {
		out = append(out, describeForeign(c.Cluster.Image(), names, at.node)...)
	}
	return out
}

// describeConfig tells of a setting by its values, the one that counts first.
func describeConfig(request *kmsg.DescribeConfigsRequest, d *configdef.Setting, synonyms []layer) kmsg.DescribeConfigsResponseResourceConfig {
	out := kmsg.NewDescribeConfigsResponseResourceConfig()
	out.Name, out.Value, out.ReadOnly, out.Source, out.ConfigType = d.Name, new(configdef.RedactURL(d.Name, synonyms[0].value)), d.ReadOnly, synonyms[0].source, d.Type
	out.IsDefault = synonyms[0].source == kmsg.ConfigSourceDefaultConfig
	if request.IncludeDocumentation {
		out.Documentation = &d.Doc
	}
	if d.Secret() {
		out.Value, out.IsSensitive = nil, true
		return out
	}
	for _, l := range synonyms {
		if !request.IncludeSynonyms || l.source == kmsg.ConfigSourceDefaultConfig && configdef.HasImplicitDefault(l.name) {
			break
		}
		s := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
		s.Name, s.Value, s.Source = l.name, new(configdef.RedactURL(l.name, l.value)), l.source
		out.ConfigSynonyms = append(out.ConfigSynonyms, s)
	}
	return out
}

// describeForeign tells of broker settings that were set and that nothing here knows. Their values
// are not shown: they may be secrets, as far as anybody here can tell.
func describeForeign(image *metadata.Image, names []string, node metadata.NodeID) (out []kmsg.DescribeConfigsResponseResourceConfig) {
	source := kmsg.ConfigSourceDynamicBrokerConfig
	if node == metadata.DefaultNode {
		source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	for _, name := range slices.Sorted(maps.Keys(image.NodeConfigs[node])) {
		if configdef.Broker(name) != nil || !asksFor(names, name) {
			continue
		}
		one := kmsg.NewDescribeConfigsResponseResourceConfig()
		one.Name, one.ReadOnly, one.Source, one.IsSensitive = name, true, source, true
		out = append(out, one)
	}
	return out
}
