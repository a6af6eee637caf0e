package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

func TestRemovalMatchesOnStaleNode(t *testing.T) {
	alterGroup := func(c Cluster, remove bool, tags kmsg.Tags) int16 {
		config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.delivery.count.limit", Value: new("3")}
		if remove {
			config.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "billing", UnknownTags: tags,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{config},
		}}}
		response := callHandler[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs, request)
		return response.Resources[0].ErrorCode
	}
	alterQuota := func(c Cluster, remove bool, tags kmsg.Tags) int16 {
		request := &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity:      []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new("alice")}},
			Ops:         []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1000, Remove: remove}},
			UnknownTags: tags,
		}}}
		return callHandler[*kmsg.AlterClientQuotasResponse](t, c, alterClientQuotas, request).Entries[0].ErrorCode
	}

	var mustMatch kmsg.Tags
	mustMatch.Set(clusterinfo.RemovalTag, nil)
	for name, alter := range map[string]func(Cluster, bool, kmsg.Tags) int16{"group": alterGroup, "quota": alterQuota} {
		current := &limitedCluster{newFakeCluster(t, 3), 1000}
		beforeCreation := newStaleCluster(current)
		if code := alter(current, false, mustMatch); code != 0 {
			t.Fatalf("%s: creation: got error code %d", name, code)
		}
		beforeRemoval := newStaleCluster(current)

		if code := alter(beforeCreation, true, mustMatch); code != 0 {
			t.Errorf("%s: removal: got error code %d, want none", name, code)
		}
		if code := alter(beforeRemoval, true, mustMatch); code != kerr.ResourceNotFound.Code {
			t.Errorf("%s: second removal: got error code %d, want RESOURCE_NOT_FOUND", name, code)
		}
		if code := alter(current, true, kmsg.Tags{}); code != 0 {
			t.Errorf("%s: removal without the tag: got error code %d, want none, as in Kafka", name, code)
		}
	}
}
