package handler

import (
	"context"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// alterTimeoutMS bounds a change of configs, which brings no timeout of its own.
const alterTimeoutMS = 30_000

// alterTries bounds how often a change is worked out. It is overtaken only by one that is made, so
// that as many of one setting at the same time all come through.
const alterTries = 64

var (
	errResourceTwice = protocol.Errorf(kerr.InvalidRequest, "Each resource must appear at most once.")
	errOvertaken     = protocol.Errorf(kerr.RequestTimedOut, "nothing was changed, as others changed the same settings %d times meanwhile: try again", alterTries)
)

// alterConfigs replaces all settings of a resource by those given.
func alterConfigs(c *Call) {
	c.Cluster = &frugal{Cluster: c.Cluster}
	c.Go(func() {
		request := c.Body.(*kmsg.AlterConfigsRequest)
		r := request.ResponseKind().(*kmsg.AlterConfigsResponse)
		ctx, cancel := c.timeout(alterTimeoutMS)
		defer cancel()
		named := times(request.Resources, func(r kmsg.AlterConfigsRequestResource) configured {
			return configuredBy(r.ResourceType, r.ResourceName)
		})
		behind := c.catchUpFor(ctx, named)
		r.Resources = make([]kmsg.AlterConfigsResponseResource, len(request.Resources))
		inParts(c.Cluster.Runtime(), len(request.Resources), func(i int) {
			want := request.Resources[i]
			set := make(map[string]*string)
			for _, config := range want.Configs {
				set[config.Name] = config.Value
			}
			err := c.unalterable(configuredBy(want.ResourceType, want.ResourceName), named, behind)
			if err == nil {
				err = c.alter(ctx, want.ResourceType, want.ResourceName, configChange{set: set, replace: true, validateOnly: request.ValidateOnly})
			}
			out := kmsg.NewAlterConfigsResponseResource()
			out.ResourceType, out.ResourceName, out.ErrorCode, out.ErrorMessage = want.ResourceType, want.ResourceName, protocol.Code(err), protocol.Detail(err)
			r.Resources[i] = out
		})
		c.Answer(r)
	})
}

// incrementalAlterConfigs changes the settings given and leaves the others (KIP-339).
func incrementalAlterConfigs(c *Call) {
	c.Cluster = &frugal{Cluster: c.Cluster}
	c.Go(func() {
		request := c.Body.(*kmsg.IncrementalAlterConfigsRequest)
		r := request.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		ctx, cancel := c.timeout(alterTimeoutMS)
		defer cancel()
		named := times(request.Resources, func(r kmsg.IncrementalAlterConfigsRequestResource) configured {
			return configuredBy(r.ResourceType, r.ResourceName)
		})
		behind := c.catchUpFor(ctx, named)
		r.Resources = make([]kmsg.IncrementalAlterConfigsResponseResource, len(request.Resources))
		inParts(c.Cluster.Runtime(), len(request.Resources), func(i int) {
			want := request.Resources[i]
			err := c.unalterable(configuredBy(want.ResourceType, want.ResourceName), named, behind)
			if err == nil {
				err = c.incrementalAlter(ctx, want, request.ValidateOnly)
			}
			out := kmsg.NewIncrementalAlterConfigsResponseResource()
			out.ResourceType, out.ResourceName, out.ErrorCode, out.ErrorMessage = want.ResourceType, want.ResourceName, protocol.Code(err), protocol.Detail(err)
			r.Resources[i] = out
		})
		c.Answer(r)
	})
}

// catchUpFor catches up if one of the resources that a request names needs it.
func (c *Call) catchUpFor(ctx context.Context, named map[configured]int) *protocol.Error {
	for r, n := range named {
		if n == 1 && c.buildsOnImage(r) {
			return catchUp(ctx, c.Cluster)
		}
	}
	return nil
}

// buildsOnImage reports whether the client may change the settings of a resource, and what they
// become, or whether that is refused, depends on what the image has of it.
func (c *Call) buildsOnImage(r configured) bool {
	switch r.kind {
	case kmsg.ConfigResourceTypeTopic:
		return c.may(authz.AlterConfigs, authz.Topic, r.name)
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeClientMetrics:
		return c.mayAll(authz.AlterConfigs)
	}
	return false
}

// unalterable tells why a resource is left as it is, whatever is asked for it; behind is the error
// of catchUpFor.
func (c *Call) unalterable(r configured, named map[configured]int, behind *protocol.Error) error {
	switch {
	case named[r] > 1:
		return errResourceTwice
	case behind != nil && c.buildsOnImage(r):
		return behind
	}
	return nil
}

func (c *Call) incrementalAlter(ctx context.Context, want kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) error {
	if want.ResourceType == kmsg.ConfigResourceTypeBrokerLogger {
		if err := c.ClusterWide(authz.AlterConfigs); err != nil {
			return err
		}
		return alterLogger(c.Cluster, want, validateOnly)
	}
	for range alterTries {
		if err := c.tryIncrements(ctx, want, validateOnly); !errors.Is(err, metadata.ErrConfigConflict) {
			return err
		}
	}
	return errOvertaken
}

// tryIncrements works a change out from the image as it is now, and submits it.
func (c *Call) tryIncrements(ctx context.Context, want kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool) error {
	basis := metadata.ConfigPrecondition{}
	before, err := c.before(want, basis)
	if err != nil {
		return err
	}
	set, err := increments(want.Configs, before)
	if err != nil {
		return err
	}
	return c.alter(ctx, want.ResourceType, want.ResourceName, configChange{set: set, basis: basis, validateOnly: validateOnly})
}

// configChange is what is to become of the settings of a resource.
type configChange struct {
	set                   map[string]*string          // a nil value removes the setting
	basis                 metadata.ConfigPrecondition // nil if, and only if, all are replaced
	replace, validateOnly bool
}

// alter checks and submits a change.
func (c *Call) alter(ctx context.Context, kind kmsg.ConfigResourceType, name string, a configChange) error {
	if !utf8.ValidString(name) && (kind == kmsg.ConfigResourceTypeGroupConfig || kind == kmsg.ConfigResourceTypeClientMetrics) {
		// the metadata would keep them by another name
		return protocol.Errorf(kerr.InvalidRequest, "what has settings needs a name in UTF-8")
	}
	for key, value := range a.set {
		if value != nil {
			a.set[key] = new(*value) // Validation rewrites the value, and must not modify the request.
		}
	}
	switch kind {
	case kmsg.ConfigResourceTypeGroupConfig:
		return c.alterGroupConfigs(ctx, name, a.set, a.replace, a.validateOnly)
	case kmsg.ConfigResourceTypeClientMetrics:
		return c.alterSubscription(ctx, name, a)
	}
	at, err := c.resourceOf(authz.AlterConfigs, kind, name)
	if err != nil {
		return err
	}
	for name, value := range a.set {
		if err := checkSetting(at, name, value, a.replace); err != nil {
			return err
		}
	}
	if err := checkForeign(c.Cluster.Image(), at, a.set); err != nil {
		return err
	}
	if at.topic != nil {
		if err := checkPairs(c.Cluster, at.topic.Name, changed(at.topic.Configs, a.set, a.replace)); err != nil {
			return err
		}
		notePairs(a, at.topic.Configs)
	}
	if a.validateOnly {
		return nil
	}
	command := &metadata.AlterConfigs{Set: a.set, Replace: a.replace, Basis: a.basis}
	if at.topic != nil {
		command.Topic = &at.topic.ID
	} else {
		command.Node = &at.node
	}
	return submit(ctx, c.Cluster, metadata.Command{AlterConfigs: command})
}

// checkSetting validates a topic or broker setting, and replaces *value with its canonical text.
func checkSetting(at resource, name string, value *string, replace bool) *protocol.Error {
	if value == nil && replace {
		return protocol.Errorf(kerr.InvalidRequest, "Null value not supported for : %s", name)
	}
	if at.topic == nil {
		return checkBrokers(name, value)
	}
	d := configdef.Topic(name)
	switch {
	case value == nil:
		return nil // MirrorMaker removes what is default at its source, also what is not known here
	case d == nil:
		return protocol.Errorf(kerr.InvalidConfig, "Unknown topic config name: %s", name)
	}
	return canonicalize(d, value)
}

// canonicalize validates *text and replaces it with the canonical form, which older nodes in a
// mixed cluster also read correctly.
func canonicalize(d *configdef.Setting, text *string) *protocol.Error {
	v, err := d.Parse(*text)
	if err == nil {
		*text = v.Text()
	}
	return err
}

// checkBrokers tells why a broker setting may not be set to a value. One that is not known is kept,
// as Kafka does: plugins have settings of their own.
func checkBrokers(name string, value *string) *protocol.Error {
	d := configdef.Broker(name)
	switch {
	case d == nil && name == "":
		return protocol.Errorf(kerr.InvalidRequest, "a setting needs a name")
	case d == nil && value != nil:
		return configdef.CheckResolved(name, *value)
	case d == nil:
		return nil
	case d.ReadOnly:
		return protocol.Errorf(kerr.InvalidRequest, "Cannot update these configs dynamically: [%s]: set it where the node is started", name)
	case value == nil:
		return nil
	}
	if err := canonicalize(d, value); err != nil {
		return protocol.Errorf(kerr.InvalidRequest, "%s", err.Detail)
	}
	return nil
}

// Bounds of settings that nothing here knows: every node holds them in memory.
const (
	mostForeign  = 100  // of one node
	longestName  = 249  // bytes
	longestValue = 4096 // bytes
)

// checkForeign holds the settings that nothing here knows to their bounds.
func checkForeign(image *metadata.Image, at resource, set map[string]*string) *protocol.Error {
	if at.topic != nil {
		return nil
	}
	foreign := make(map[string]bool)
	for name := range image.NodeConfigs[at.node] {
		if configdef.Broker(name) == nil {
			foreign[name] = true
		}
	}
	for name, value := range set {
		if configdef.Broker(name) != nil || value == nil {
			continue
		}
		if foreign[name] = true; len(name) > longestName || len(*value) > longestValue {
			return protocol.Errorf(kerr.InvalidConfig, "a setting that is not known may have a name of %d bytes and a value of %d", longestName, longestValue)
		}
	}
	if len(foreign) > mostForeign {
		return protocol.Errorf(kerr.InvalidConfig, "a broker keeps %d settings that are not known", mostForeign)
	}
	return nil
}

// present tells of a setting by its name what it is, nil if it is not known, and its value.
type present func(name string) (*configdef.Setting, string)

// before tells of the settings that a resource has before a request changes them, and notes in
// basis those that it is asked for.
func (c *Call) before(want kmsg.IncrementalAlterConfigsRequestResource, basis metadata.ConfigPrecondition) (present, error) {
	image := c.Cluster.Image()
	switch want.ResourceType {
	case kmsg.ConfigResourceTypeGroupConfig:
		// none of them is a list, of which one would want to know
		return func(name string) (*configdef.Setting, string) { return configdef.Group(name), "" }, nil
	case kmsg.ConfigResourceTypeClientMetrics:
		own := image.ClientMetrics[want.ResourceName]
		return func(name string) (*configdef.Setting, string) {
			basis.Record(own, name)
			return configdef.ClientMetrics(name), own[name]
		}, nil
	}
	at, err := c.resourceOf(authz.AlterConfigs, want.ResourceType, want.ResourceName)
	if err != nil {
		return nil, err
	}
	return func(name string) (d *configdef.Setting, value string) {
		if at.topic != nil {
			if d = configdef.Topic(name); d != nil {
				basis.Record(at.topic.Configs, name)
				value, _ = topicValue(c.Cluster, at.topic, d)
			}
		} else if d = configdef.Broker(name); d != nil {
			basis.Record(image.NodeConfigs[at.node], name)
			value, _ = brokerValue(asOf{c.Cluster, image}, at.node, d)
		}
		return d, value
	}, nil
}

// asOf is a cluster whose image stays what it is.
type asOf struct {
	Cluster
	image *metadata.Image
}

func (c asOf) Image() *metadata.Image { return c.image }

// increments makes of a request's operations the values that result.
func increments(configs []kmsg.IncrementalAlterConfigsRequestResourceConfig, before present) (map[string]*string, error) {
	set := make(map[string]*string)
	for _, config := range configs {
		if _, twice := set[config.Name]; twice {
			return nil, protocol.Errorf(kerr.InvalidRequest, "Error due to duplicate config keys: %s", config.Name)
		}
		value, err := increment(config, before)
		if err != nil {
			return nil, err
		}
		set[config.Name] = value
	}
	return set, nil
}

func increment(config kmsg.IncrementalAlterConfigsRequestResourceConfig, before present) (*string, error) {
	if config.Op == kmsg.IncrementalAlterConfigOpDelete {
		return nil, nil
	}
	if config.Value == nil {
		return nil, protocol.Errorf(kerr.InvalidRequest, "Null value not supported for : %s", config.Name)
	}
	if config.Op == kmsg.IncrementalAlterConfigOpSet {
		return config.Value, nil
	}
	d, value := before(config.Name)
	if d == nil || d.Type != kmsg.ConfigTypeList || config.Op > kmsg.IncrementalAlterConfigOpSubtract {
		return nil, protocol.Errorf(kerr.InvalidConfig, "Config value append or subtract is not allowed for config key: %s", config.Name)
	}
	after := changeList(value, *config.Value, config.Op == kmsg.IncrementalAlterConfigOpAppend)
	return &after, nil
}

// changeList adds the items of one list to another, or takes them out.
func changeList(before, items string, add bool) string {
	list, changed := configdef.List(before), configdef.List(items)
	if add {
		return strings.Join(distinct(slices.Concat(list, changed), func(s string) string { return s }), ",")
	}
	gone := make(map[string]bool, len(changed))
	for _, item := range changed {
		gone[item] = true
	}
	return strings.Join(slices.DeleteFunc(list, func(s string) bool { return gone[s] }), ",")
}
