package metadata

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Limits on group configs and client metrics subscriptions. Every node holds both in memory and
// matches each client against all subscriptions.
const (
	maxGroupsWithConfigs = 10_000
	maxGroupBytes        = 1024 // group ID length
	maxClientMetrics     = 100
	maxClientMetricsName = 249 // bytes
)

// maxNodeSettings limits the dynamic settings of one node or the cluster default. Requests are
// checked against a lower limit, but concurrent requests could exceed it together.
const maxNodeSettings = 1000

// ConfigPrecondition contains the config values from which a change was computed; nil means unset.
// The change fails with ErrConfigConflict if any value differs on apply.
type ConfigPrecondition map[string]*string

// ErrConfigConflict is the error code for a failed ConfigPrecondition. The change had no effect,
// and the caller should recompute and retry it.
var ErrConfigConflict = kerr.InvalidUpdateVersion

// Record adds the current value of a setting unless it is already recorded.
func (p ConfigPrecondition) Record(configs map[string]string, name string) {
	if _, ok := p[name]; ok {
		return
	}

	p[name] = nil
	if value, set := configs[name]; set {
		p[name] = &value
	}
}

// check returns ErrConfigConflict if configs no longer match the recorded values.
func (p ConfigPrecondition) check(configs map[string]string) *protocol.Error {
	for name, expected := range p {
		actual, set := configs[name]
		wasSet := expected != nil
		if set != wasSet || (set && actual != *expected) {
			return protocol.Errorf(ErrConfigConflict, "the settings were changed concurrently")
		}
	}
	return nil
}

// AlterGroup changes a group's configs. The group need not exist. The caller must validate the
// values; nil removes a setting.
type AlterGroup struct {
	Group   string             `json:"Group"`
	Set     map[string]*string `json:"Set"`
	Replace bool               `json:"Replace"` // as in AlterConfigs
}

func (g *AlterGroup) apply(i *Image, _ *Result) *protocol.Error {
	if g.Group == "" || len(g.Group) > maxGroupBytes {
		return protocol.Errorf(kerr.InvalidRequest, "group ID must be 1 to %d bytes", maxGroupBytes)
	}

	all := withAlteredConfigs(i.GroupConfigs, g.Group, &AlterConfigs{Set: g.Set, Replace: g.Replace})
	i.GroupConfigs = all
	i.groupValues = withParsed(i.groupValues, g.Group, configdef.Group, all[g.Group])
	return nil
}

// withAlteredConfigs returns a copy of before with c applied to the named resource. It omits a
// resource with no configs and returns nil if none remain.
func withAlteredConfigs(
	before map[string]map[string]string, name string, c *AlterConfigs,
) map[string]map[string]string {
	after := MergeConfigs(before[name], c.Set, c.Replace)

	all := maps.Clone(before)
	delete(all, name)
	if len(after) > 0 {
		if all == nil {
			all = make(map[string]map[string]string)
		}
		all[name] = after
	}

	if len(all) == 0 {
		return nil
	}
	return all
}

// AlterClientMetrics changes a client metrics subscription (KIP-714). The caller must validate the
// values; nil removes a setting, and removing all settings deletes the subscription.
type AlterClientMetrics struct {
	Name         string             `json:"Name"`
	Set          map[string]*string `json:"Set"`
	Replace      bool               `json:"Replace,omitempty"` // as in AlterConfigs
	Precondition ConfigPrecondition `json:"Precondition,omitempty"`
}

func (c *AlterClientMetrics) apply(i *Image, _ *Result) *protocol.Error {
	if c.Name == "" || len(c.Name) > maxClientMetricsName {
		return protocol.Errorf(kerr.InvalidRequest, "subscription name must be 1 to %d bytes", maxClientMetricsName)
	}
	if err := c.Precondition.check(i.ClientMetrics[c.Name]); err != nil {
		return err
	}

	all := withAlteredConfigs(i.ClientMetrics, c.Name, &AlterConfigs{Set: c.Set, Replace: c.Replace})
	if len(all) > maxClientMetrics {
		return protocol.Errorf(kerr.PolicyViolation,
			"the maximum of %d client metrics subscriptions is reached: delete a subscription first",
			len(i.ClientMetrics))
	}

	i.ClientMetrics = all
	return nil
}
