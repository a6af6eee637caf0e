package validreq

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// waysOfClusters are those of operators.
var waysOfClusters = map[kmsg.Key][]Way{
	kmsg.DescribeConfigs: {
		by("", func(_ *Client, r *kmsg.DescribeConfigsRequest) error {
			r.Resources[0].ResourceType, r.Resources[0].ConfigNames = kmsg.ConfigResourceTypeTopic, nil
			return nil
		}),
		by("of a broker", func(h *Client, r *kmsg.DescribeConfigsRequest) error {
			r.Resources[0].ResourceType, r.Resources[0].ResourceName = kmsg.ConfigResourceTypeBroker, fmt.Sprint(h.node)
			return nil
		}),
	},
	kmsg.AlterConfigs: {
		by("", func(h *Client, r *kmsg.AlterConfigsRequest) error {
			r.Resources[0].ResourceType = kmsg.ConfigResourceTypeTopic
			return nil
		}),
		by("of a group", func(h *Client, r *kmsg.AlterConfigsRequest) error {
			r.Resources[0].ResourceType, r.Resources[0].ResourceName = kmsg.ConfigResourceTypeGroupConfig, h.name("configured")
			r.Resources[0].Configs[0].Name, r.Resources[0].Configs[0].Value = "consumer.session.timeout.ms", kmsg.StringPtr("50000")
			return nil
		}),
		by("of a broker", func(h *Client, r *kmsg.AlterConfigsRequest) error {
			r.Resources[0].ResourceType, r.Resources[0].ResourceName = kmsg.ConfigResourceTypeBroker, fmt.Sprint(h.node)
			r.Resources[0].Configs[0].Name = "log.retention.ms"
			return nil
		}),
	},
	kmsg.IncrementalAlterConfigs: {
		by("", func(h *Client, r *kmsg.IncrementalAlterConfigsRequest) error {
			r.Resources[0].ResourceType = kmsg.ConfigResourceTypeTopic
			return nil
		}),
		by("of a broker", func(h *Client, r *kmsg.IncrementalAlterConfigsRequest) error {
			r.Resources[0].ResourceType, r.Resources[0].ResourceName = kmsg.ConfigResourceTypeBroker, fmt.Sprint(h.node)
			r.Resources[0].Configs[0].Name = "log.retention.ms"
			return nil
		}),
	},
	kmsg.PushTelemetry: {
		by("", func(h *Client, r *kmsg.PushTelemetryRequest) error {
			answer, err := h.Ask(kmsg.NewPtrGetTelemetrySubscriptionsRequest())
			if err != nil {
				return err
			}
			told := answer.(*kmsg.GetTelemetrySubscriptionsResponse)
			r.ClientInstanceID, r.SubscriptionID = told.ClientInstanceID, told.SubscriptionID
			r.Terminating, r.CompressionType, r.Metrics = false, 0, nil
			return nil
		}),
	},
	kmsg.ListConfigResources: {
		by("", func(_ *Client, r *kmsg.ListConfigResourcesRequest) error {
			r.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeTopic), int8(kmsg.ConfigResourceTypeGroupConfig)}
			return nil
		}),
	},
	kmsg.ElectLeaders: {
		by("", func(*Client, *kmsg.ElectLeadersRequest) error { return nil }).refused(kerr.ElectionNotNeeded),
		by("of all", func(_ *Client, r *kmsg.ElectLeadersRequest) error {
			r.Topics = nil
			return nil
		}),
	},
	// the only node is none to add or to take away: what a hostile request makes of it is another
	kmsg.AddRaftVoter:     {by("", func(*Client, *kmsg.AddRaftVoterRequest) error { return nil }).refused(kerr.VoterNotFound)},
	kmsg.RemoveRaftVoter:  {by("", func(*Client, *kmsg.RemoveRaftVoterRequest) error { return nil }).refused(kerr.VoterNotFound)},
	kmsg.UnregisterBroker: {by("", func(*Client, *kmsg.UnregisterBrokerRequest) error { return nil }).refused(kerr.BrokerIDNotRegistered)},
	kmsg.AlterReplicaLogDirs: {
		by("", func(h *Client, r *kmsg.AlterReplicaLogDirsRequest) (err error) {
			r.Dirs[0].Dir, err = h.dir()
			return err
		}),
	},
	kmsg.DescribeQuorum: {
		by("", func(_ *Client, r *kmsg.DescribeQuorumRequest) error {
			r.Topics[0].Topic = "__cluster_metadata"
			return nil
		}),
	},
	kmsg.UpdateFeatures: {
		by("", func(_ *Client, r *kmsg.UpdateFeaturesRequest) error {
			r.FeatureUpdates[0].Feature, r.FeatureUpdates[0].MaxVersionLevel, r.FeatureUpdates[0].UpgradeType = "transaction.version", 2, 1
			return nil
		}),
	},
	kmsg.DescribeUserSCRAMCredentials: {
		by("", func(h *Client, r *kmsg.DescribeUserSCRAMCredentialsRequest) error {
			r.Users[0].Name = h.name("user")
			_, err := h.Ask(h.scram())
			return err
		}),
	},
	kmsg.AlterUserSCRAMCredentials: {
		by("", func(h *Client, r *kmsg.AlterUserSCRAMCredentialsRequest) error {
			r.Upsertions, r.Deletions = h.scram().Upsertions, nil
			return nil
		}),
		by("deletes", func(h *Client, r *kmsg.AlterUserSCRAMCredentialsRequest) error {
			r.Upsertions, r.Deletions[0].Name, r.Deletions[0].Mechanism = nil, h.name("user"), sha256
			_, err := h.Ask(h.scram())
			return err
		}),
	},
	kmsg.DescribeClientQuotas: {
		by("", func(_ *Client, r *kmsg.DescribeClientQuotasRequest) error {
			r.Components[0].EntityType = "user"
			return nil
		}),
	},
	kmsg.AlterClientQuotas: {
		by("", func(h *Client, r *kmsg.AlterClientQuotasRequest) error {
			e := &r.Entries[0]
			e.Entity[0].Type, e.Entity[0].Name = "user", kmsg.StringPtr(h.name("user"))
			e.Ops[0].Key, e.Ops[0].Value = "producer_byte_rate", 1e9
			return nil
		}),
	},
	kmsg.DescribeACLs: {
		by("", func(_ *Client, r *kmsg.DescribeACLsRequest) error {
			r.ResourceType, r.ResourcePatternType, r.Operation, r.PermissionType = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
			return nil
		}),
	},
	kmsg.CreateACLs: {
		by("", func(_ *Client, r *kmsg.CreateACLsRequest) error {
			c := &r.Creations[0]
			c.ResourceType, c.ResourcePatternType, c.Operation, c.PermissionType = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
			c.Principal, c.Host = "User:somebody", "*"
			return nil
		}),
	},
	kmsg.DeleteACLs: {
		by("", func(_ *Client, r *kmsg.DeleteACLsRequest) error {
			f := &r.Filters[0]
			f.ResourceType, f.ResourcePatternType, f.Operation, f.PermissionType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny, kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
			f.ResourceName, f.Principal, f.Host = nil, nil, nil
			return nil
		}),
	},
}

const sha256 = 1 // the mechanism SCRAM-SHA-256

// scram gives the client's user a password.
func (h *Client) scram() *kmsg.AlterUserSCRAMCredentialsRequest {
	r := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
	u.Name, u.Mechanism, u.Iterations, u.Salt, u.SaltedPassword = h.name("user"), sha256, 4096, make([]byte, 16), make([]byte, 32)
	r.Upsertions = append(r.Upsertions, u)
	return r
}

// unset takes back all settings of the client's topic and of the node: they would count for the
// requests that follow.
func (h *Client) unset() error {
	r := kmsg.NewPtrAlterConfigsRequest()
	r.Version = 2
	r.Resources = []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: h.topic}, {ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(h.node)},
		{ResourceType: kmsg.ConfigResourceTypeBroker},
	}
	_, err := h.Ask(r)
	return err
}

// unthrottle removes all quotas: one for everybody would count for the requests that follow.
func (h *Client) unthrottle() error {
	ask := kmsg.NewPtrDescribeClientQuotasRequest()
	answer, err := h.Ask(ask)
	if err != nil {
		return err
	}
	r := kmsg.NewPtrAlterClientQuotasRequest()
	for _, e := range answer.(*kmsg.DescribeClientQuotasResponse).Entries {
		out := kmsg.NewAlterClientQuotasRequestEntry()
		for _, of := range e.Entity {
			out.Entity = append(out.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: of.Type, Name: of.Name})
		}
		for _, v := range e.Values {
			out.Ops = append(out.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: v.Key, Remove: true})
		}
		r.Entries = append(r.Entries, out)
	}
	_, err = h.Ask(r)
	return err
}

// dir is the node's data directory.
func (h *Client) dir() (string, error) {
	r := kmsg.NewPtrDescribeLogDirsRequest()
	r.Version = 4
	answer, err := h.Ask(r)
	if err != nil {
		return "", err
	}
	return answer.(*kmsg.DescribeLogDirsResponse).Dirs[0].Dir, nil
}
