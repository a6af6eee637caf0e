package metadata

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Bounds of what has settings by name, which every node holds in memory. Each client is held
// against all subscriptions of clients' metrics.
const (
	maxGroupsWithConfigs = 10_000
	maxGroupBytes        = 1024 // of a group's id
	maxClientMetrics     = 100
	maxClientMetricsName = 249 // bytes
)

// maxNodeSettings bounds the settings of one node, or of all. A request is held to fewer when it
// comes in, but many at once would each pass that.
const maxNodeSettings = 1000

// Basis are those of a resource's own settings that a change was worked out from, by name; nil
// stands for one that was not set. From Level5 on the change is refused with ErrOvertaken if one
// of them is different when it is applied. Below that level it counts for nothing.
type Basis map[string]*string

// ErrOvertaken is the code of a change that has lost its Basis to another one. It changed nothing,
// and is to be worked out again.
var ErrOvertaken = kerr.InvalidUpdateVersion

// Note adds a setting as a resource has it, unless it is there already.
func (b Basis) Note(own map[string]string, name string) {
	if _, noted := b[name]; noted {
		return
	}
	b[name] = nil
	if value, set := own[name]; set {
		b[name] = &value
	}
}

// lost tells why a change may not be made to a resource's own settings; nil if it may.
func (b Basis) lost(i *Image, own map[string]string) *protocol.Error {
	for name, was := range b {
		if is, set := own[name]; i.atLevel5() && (set != (was != nil) || set && is != *was) {
			return protocol.Errorf(ErrOvertaken, "the settings were changed meanwhile")
		}
	}
	return nil
}

// AlterGroup changes the settings of a group, whether or not there is one of this id. The values
// are already checked; nil removes a setting. Needs a cluster that is Extended.
type AlterGroup struct {
	Group   string             `json:"Group"`
	Set     map[string]*string `json:"Set"`
	Replace bool               `json:"Replace"` // as in AlterConfigs
}

func (c *AlterGroup) apply(i *Image, _ *Result) *protocol.Error {
	if err := i.RequireExtended("settings of groups"); err != nil {
		return err
	}
	if c.Group == "" || len(c.Group) > maxGroupBytes {
		return protocol.Errorf(kerr.InvalidRequest, "a group's id has 1 to %d bytes", maxGroupBytes)
	}
	all := alteredOne(i.GroupConfigs, c.Group, &AlterConfigs{Set: c.Set, Replace: c.Replace})
	if len(all) > maxGroupsWithConfigs {
		return protocol.Errorf(kerr.PolicyViolation, "%d groups have settings of their own, which is the most: set the brokers' group.consumer.* instead", len(i.GroupConfigs))
	}
	i.GroupConfigs = all
	i.groupValues = i.groupValues.with(c.Group, configdef.Group, all[c.Group])
	return nil
}

// alteredOne returns settings by name after one of them was changed: without those that have none
// left, nil if nothing is.
func alteredOne(before map[string]map[string]string, name string, c *AlterConfigs) map[string]map[string]string {
	after := c.mergeConfigs(before[name])
	all := maps.Clone(before)
	if delete(all, name); len(after) > 0 {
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

// AlterClientMetrics changes the settings of a subscription of clients' metrics (KIP-714); one
// without settings is gone. The values are already checked; nil removes a setting. Needs a cluster
// at Level4.
type AlterClientMetrics struct {
	Name    string             `json:"Name"`
	Set     map[string]*string `json:"Set"`
	Replace bool               `json:"Replace,omitempty"` // as in AlterConfigs
	Basis   Basis              `json:"Basis,omitempty"`
}

func (c *AlterClientMetrics) apply(i *Image, _ *Result) *protocol.Error {
	if err := i.notAt(Level4, "Subscriptions of clients' metrics"); err != nil {
		return err
	}
	if c.Name == "" || len(c.Name) > maxClientMetricsName {
		return protocol.Errorf(kerr.InvalidRequest, "a subscription's name has 1 to %d bytes", maxClientMetricsName)
	}
	if err := c.Basis.lost(i, i.ClientMetrics[c.Name]); err != nil {
		return err
	}
	all := alteredOne(i.ClientMetrics, c.Name, &AlterConfigs{Set: c.Set, Replace: c.Replace})
	if len(all) > maxClientMetrics {
		return protocol.Errorf(kerr.PolicyViolation, "there are %d subscriptions of clients' metrics, which is the most: delete one first", len(i.ClientMetrics))
	}
	i.ClientMetrics = all
	return nil
}
