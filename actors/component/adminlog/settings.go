package adminlog

import (
	"fmt"
	"strconv"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The functions in this file describe changes of settings. They read the old values from the image
// that precedes the command.

// withSettings adds the old and new values of a resource's settings to a change.
func (c Change) withSettings(resource authz.Resource, settings []configdef.Change) Change {
	c.attrs = append(c.attrs, configdef.ChangeAttrs(settings)...)
	c.settings = settings
	return c.On(authz.AlterConfigs, resource)
}

func topicConfigChanged(image *metadata.Image, c *metadata.AlterConfigs) Change {
	t := image.ByID[*c.Topic]
	if t == nil {
		t = new(metadata.Topic) // The command will be rejected.
	}

	change := NewChange("topic.config_changed", "topic configuration changed",
		"topic", t.Name, "replace_all", c.Replace)
	return change.withSettings(Topic(t.Name), configdef.Changes(t.Configs, c.Set, c.Replace))
}

func brokerConfigChanged(image *metadata.Image, c *metadata.AlterConfigs) Change {
	broker := "all"
	if *c.Node != metadata.DefaultNode {
		broker = fmt.Sprint(*c.Node)
	}

	change := NewChange("broker.config_changed", "broker configuration changed",
		"broker", broker, "replace_all", c.Replace)
	return change.withSettings(ClusterPart("broker "+broker),
		configdef.BrokerChanges(image.NodeConfigs[*c.Node], c.Set, c.Replace))
}

func groupConfigChanged(image *metadata.Image, c *metadata.AlterGroup) Change {
	change := NewChange("group.config_changed", "group configuration changed", "group", Label(c.Group))
	return change.withSettings(groupResource(c.Group), configdef.Changes(image.GroupConfigs[c.Group], c.Set, c.Replace))
}

func subscriptionChanged(image *metadata.Image, c *metadata.AlterClientMetrics) Change {
	change := NewChange("client_metrics.changed", "client metrics subscription changed",
		"subscription", Label(c.Name))
	return change.withSettings(ClusterPart("client-metrics "+c.Name),
		configdef.Changes(image.ClientMetrics[c.Name], c.Set, c.Replace))
}

func quotasChanged(image *metadata.Image, c *metadata.AlterClientQuotas) (all []Change) {
	format := func(limit float64) string { return strconv.FormatFloat(limit, 'f', -1, 64) }
	for _, e := range c.Entries {
		before := make(map[string]string)
		if image.Quotas != nil {
			for name, limit := range image.Quotas.ByEntity[e.Entity].Limits {
				before[name] = format(limit)
			}
		}

		set := make(map[string]*string)
		for name, limit := range e.Set {
			set[name] = nil
			if limit != nil {
				set[name] = new(format(*limit))
			}
		}

		change := NewChange("quota.changed", "client quota changed", "quota_user", Label(e.Entity.User),
			"quota_client_id", Label(e.Entity.ClientID), "quota_ip", Label(e.Entity.IP))
		all = append(all, change.withSettings(ClusterPart(quotaName(e.Entity)), configdef.Changes(before, set, false)))
	}
	return all
}

// quotaName formats a quota entity, such as "quota user=alice client-id=<default>".
func quotaName(e metadata.QuotaEntity) string {
	name := "quota"
	for _, part := range [...]struct{ kind, name string }{{"user", e.User}, {"client-id", e.ClientID}, {"ip", e.IP}} {
		if part.name == metadata.DefaultEntity {
			name += " " + part.kind + "=<default>"
		} else if part.name != "" {
			name += " " + part.kind + "=" + part.name
		}
	}
	return name
}
