package validreq

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// adminVariants covers the cluster administration APIs.
var adminVariants = map[kmsg.Key][]Variant{
	kmsg.DescribeConfigs: {
		newVariant("", func(_ *Client, r *kmsg.DescribeConfigsRequest) error {
			r.Resources[0].ResourceType = kmsg.ConfigResourceTypeTopic
			r.Resources[0].ConfigNames = nil
			return nil
		}),
		newVariant("of a broker", func(h *Client, r *kmsg.DescribeConfigsRequest) error {
			r.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker
			r.Resources[0].ResourceName = fmt.Sprint(h.node)
			return nil
		}),
	},
	kmsg.AlterConfigs: {
		newVariant("", func(h *Client, r *kmsg.AlterConfigsRequest) error {
			r.Resources[0].ResourceType = kmsg.ConfigResourceTypeTopic
			return nil
		}),
		newVariant("of a group", func(h *Client, r *kmsg.AlterConfigsRequest) error {
			r.Resources[0].ResourceType = kmsg.ConfigResourceTypeGroupConfig
			r.Resources[0].ResourceName = h.resourceName("configured")
			r.Resources[0].Configs[0].Name = "consumer.session.timeout.ms"
			r.Resources[0].Configs[0].Value = kmsg.StringPtr("50000")
			return nil
		}),
		newVariant("of a broker", func(h *Client, r *kmsg.AlterConfigsRequest) error {
			r.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker
			r.Resources[0].ResourceName = fmt.Sprint(h.node)
			r.Resources[0].Configs[0].Name = "log.retention.ms"
			return nil
		}),
	},
	kmsg.IncrementalAlterConfigs: {
		newVariant("", func(h *Client, r *kmsg.IncrementalAlterConfigsRequest) error {
			r.Resources[0].ResourceType = kmsg.ConfigResourceTypeTopic
			return nil
		}),
		newVariant("of a broker", func(h *Client, r *kmsg.IncrementalAlterConfigsRequest) error {
			r.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker
			r.Resources[0].ResourceName = fmt.Sprint(h.node)
			r.Resources[0].Configs[0].Name = "log.retention.ms"
			return nil
		}),
	},
	kmsg.PushTelemetry: {
		newVariant("", func(h *Client, r *kmsg.PushTelemetryRequest) error {
			resp, err := h.Do(kmsg.NewPtrGetTelemetrySubscriptionsRequest())
			if err != nil {
				return err
			}

			subscription := resp.(*kmsg.GetTelemetrySubscriptionsResponse)
			r.ClientInstanceID = subscription.ClientInstanceID
			r.SubscriptionID = subscription.SubscriptionID
			r.Terminating = false
			r.CompressionType = 0
			r.Metrics = nil
			return nil
		}),
	},
	kmsg.ListConfigResources: {
		newVariant("", func(_ *Client, r *kmsg.ListConfigResourcesRequest) error {
			r.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeTopic), int8(kmsg.ConfigResourceTypeGroupConfig)}
			return nil
		}),
	},
	kmsg.ElectLeaders: {
		newVariant("", func(*Client, *kmsg.ElectLeadersRequest) error { return nil }).expectError(
			kerr.ElectionNotNeeded),
		newVariant("of all", func(_ *Client, r *kmsg.ElectLeadersRequest) error {
			r.Topics = nil
			return nil
		}),
	},
	// The only node cannot be added or removed, so these requests name an unknown node until
	// mutated.
	kmsg.AddRaftVoter: {newVariant("", func(*Client, *kmsg.AddRaftVoterRequest) error { return nil }).expectError(
		kerr.VoterNotFound)},
	kmsg.RemoveRaftVoter: {newVariant("", func(*Client, *kmsg.RemoveRaftVoterRequest) error { return nil }).expectError(
		kerr.VoterNotFound)},
	kmsg.UnregisterBroker: {newVariant("",
		func(*Client, *kmsg.UnregisterBrokerRequest) error { return nil }).expectError(kerr.BrokerIDNotRegistered)},
	kmsg.AlterReplicaLogDirs: {
		newVariant("", func(h *Client, r *kmsg.AlterReplicaLogDirsRequest) (err error) {
			r.Dirs[0].Dir, err = h.logDir()
			return err
		}),
	},
	kmsg.DescribeQuorum: {
		newVariant("", func(_ *Client, r *kmsg.DescribeQuorumRequest) error {
			r.Topics[0].Topic = "__cluster_metadata"
			return nil
		}),
	},
	kmsg.UpdateFeatures: {
		newVariant("", func(_ *Client, r *kmsg.UpdateFeaturesRequest) error {
			r.FeatureUpdates[0].Feature = "transaction.version"
			r.FeatureUpdates[0].MaxVersionLevel = 2
			r.FeatureUpdates[0].UpgradeType = 1
			return nil
		}),
	},
	kmsg.DescribeUserSCRAMCredentials: {
		newVariant("", func(h *Client, r *kmsg.DescribeUserSCRAMCredentialsRequest) error {
			r.Users[0].Name = h.resourceName("user")
			_, err := h.Do(h.upsertSCRAMRequest())
			return err
		}),
	},
	kmsg.AlterUserSCRAMCredentials: {
		newVariant("", func(h *Client, r *kmsg.AlterUserSCRAMCredentialsRequest) error {
			r.Upsertions = h.upsertSCRAMRequest().Upsertions
			r.Deletions = nil
			return nil
		}),
		newVariant("deletes", func(h *Client, r *kmsg.AlterUserSCRAMCredentialsRequest) error {
			r.Upsertions = nil
			r.Deletions[0].Name = h.resourceName("user")
			r.Deletions[0].Mechanism = scramSHA256
			_, err := h.Do(h.upsertSCRAMRequest())
			return err
		}),
	},
	kmsg.DescribeClientQuotas: {
		newVariant("", func(_ *Client, r *kmsg.DescribeClientQuotasRequest) error {
			r.Components[0].EntityType = "user"
			return nil
		}),
	},
	kmsg.AlterClientQuotas: {
		newVariant("", func(h *Client, r *kmsg.AlterClientQuotasRequest) error {
			e := &r.Entries[0]
			e.Entity[0].Type = "user"
			e.Entity[0].Name = kmsg.StringPtr(h.resourceName("user"))
			e.Ops[0].Key = "producer_byte_rate"
			e.Ops[0].Value = 1e9
			return nil
		}),
	},
	kmsg.DescribeACLs: {
		newVariant("", func(_ *Client, r *kmsg.DescribeACLsRequest) error {
			r.ResourceType = kmsg.ACLResourceTypeTopic
			r.ResourcePatternType = kmsg.ACLResourcePatternTypeLiteral
			r.Operation = kmsg.ACLOperationRead
			r.PermissionType = kmsg.ACLPermissionTypeAllow
			return nil
		}),
	},
	kmsg.CreateACLs: {
		newVariant("", func(_ *Client, r *kmsg.CreateACLsRequest) error {
			c := &r.Creations[0]
			c.ResourceType = kmsg.ACLResourceTypeTopic
			c.ResourcePatternType = kmsg.ACLResourcePatternTypeLiteral
			c.Operation = kmsg.ACLOperationRead
			c.PermissionType = kmsg.ACLPermissionTypeAllow
			c.Principal = "User:somebody"
			c.Host = "*"
			return nil
		}),
	},
	kmsg.DeleteACLs: {
		newVariant("", func(_ *Client, r *kmsg.DeleteACLsRequest) error {
			f := &r.Filters[0]
			f.ResourceType = kmsg.ACLResourceTypeAny
			f.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
			f.Operation = kmsg.ACLOperationAny
			f.PermissionType = kmsg.ACLPermissionTypeAny
			f.ResourceName = nil
			f.Principal = nil
			f.Host = nil
			return nil
		}),
	},
}

const scramSHA256 = 1 // the mechanism SCRAM-SHA-256

// upsertSCRAMRequest returns a request that sets the password of the client's user.
func (c *Client) upsertSCRAMRequest() *kmsg.AlterUserSCRAMCredentialsRequest {
	r := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	u.Name = c.resourceName("user")
	u.Mechanism = scramSHA256
	u.Iterations = 4096
	u.Salt = make([]byte, 16)
	u.SaltedPassword = make([]byte, 32)
	r.Upsertions = append(r.Upsertions, u)
	return r
}

// resetConfigs removes the topic and broker overrides, which would affect later requests.
func (c *Client) resetConfigs() error {
	r := kmsg.NewPtrAlterConfigsRequest()
	r.Version = 2
	r.Resources = []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: c.topic},
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(c.node)},
		{ResourceType: kmsg.ConfigResourceTypeBroker},
	}

	_, err := c.Do(r)
	return err
}

// deleteQuotas removes all quotas, because a default quota would throttle later requests.
func (c *Client) deleteQuotas() error {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	resp, err := c.Do(req)
	if err != nil {
		return err
	}

	r := kmsg.NewPtrAlterClientQuotasRequest()
	for _, e := range resp.(*kmsg.DescribeClientQuotasResponse).Entries {
		out := kmsg.NewAlterClientQuotasRequestEntry()
		for _, entity := range e.Entity {
			out.Entity = append(out.Entity,
				kmsg.AlterClientQuotasRequestEntryEntity{Type: entity.Type, Name: entity.Name})
		}
		for _, v := range e.Values {
			out.Ops = append(out.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: v.Key, Remove: true})
		}
		r.Entries = append(r.Entries, out)
	}

	_, err = c.Do(r)
	return err
}

// logDir returns the node's data directory.
func (c *Client) logDir() (string, error) {
	r := kmsg.NewPtrDescribeLogDirsRequest()
	r.Version = 4
	resp, err := c.Do(r)
	if err != nil {
		return "", err
	}
	return resp.(*kmsg.DescribeLogDirsResponse).Dirs[0].Dir, nil
}
