package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var deadLetterTopicConfigs = map[string]string{"errors.deadletterqueue.group.enable": "true"}

func (f *fakeCluster) createTopicWithConfigs(t *testing.T, name string, configs map[string]string) {
	t.Helper()
	id := metadata.TopicID{2}
	copy(id[1:], name)
	f.mustSubmit(t, metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: name, ID: id, Configs: configs, Placement: [][]metadata.NodeID{{1, 2, 3}},
	}})
}

// setGroupConfigByEveryAPI sets one setting of group "g", and returns the result of each API.
func (c *multiUserCluster) setGroupConfigByEveryAPI(name, value string) map[string]error {
	from := userAt("alice", "10.0.0.1")
	incremental := func(validateOnly bool) error {
		response := c.sendAs(from, &kmsg.IncrementalAlterConfigsRequest{
			ValidateOnly: validateOnly,
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
			}},
		})
		return kerr.ErrorForCode(response.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	}
	results := map[string]error{"validation": incremental(true), "IncrementalAlterConfigs": incremental(false)}

	response := c.sendAs(from, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}})
	results["AlterConfigs"] = kerr.ErrorForCode(response.(*kmsg.AlterConfigsResponse).Resources[0].ErrorCode)
	return results
}

func TestDeadLetterTopicMustBeUsable(t *testing.T) {
	for name, test := range map[string]struct {
		topic                    string
		autoCreate, deniesCreate bool
		want                     error
	}{
		"enabled":               {topic: "dlq.enabled", deniesCreate: true},
		"none":                  {topic: ""},
		"not enabled":           {topic: "dlq.plain", autoCreate: true, want: kerr.InvalidConfig},
		"compacted":             {topic: "dlq.compacted", want: kerr.InvalidConfig},
		"wrong prefix":          {topic: "other", autoCreate: true, want: kerr.InvalidConfig},
		"missing":               {topic: "dlq.missing", want: kerr.InvalidConfig},
		"created automatically": {topic: "dlq.missing", autoCreate: true},
		"creation denied": {
			topic: "dlq.missing", autoCreate: true, deniesCreate: true, want: kerr.TopicAuthorizationFailed,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newMultiUserCluster(t)
			c.denied = func(_ authz.Client, o authz.Operation, _ authz.Resource) bool {
				return test.deniesCreate && o == authz.Create
			}
			c.createTopicWithConfigs(t, "dlq.enabled", deadLetterTopicConfigs)
			c.createTopicWithConfigs(t, "dlq.plain", nil)
			c.createTopicWithConfigs(t, "dlq.compacted",
				map[string]string{"errors.deadletterqueue.group.enable": "true", "cleanup.policy": "compact"})
			if test.autoCreate {
				c.brokerSettings = map[string]string{"errors.deadletterqueue.auto.create.topics.enable": "true"}
			}

			for api, err := range c.setGroupConfigByEveryAPI(configdef.DeadLetterTopic, test.topic) {
				if err != test.want {
					t.Errorf("%s: got %v, want %v", api, err, test.want)
				}
			}
			if stored := c.Image().GroupConfigs["g"]; test.want != nil && len(stored) > 0 {
				t.Errorf("a rejected change stored %v", stored)
			}
		})
	}
}

// A restore or an earlier release can have stored the topic, and it can be deleted at any time.
func TestUnusableDeadLetterTopicAllowsOtherChanges(t *testing.T) {
	c := newMultiUserCluster(t)
	c.denied = func(authz.Client, authz.Operation, authz.Resource) bool { return false }
	c.mustSubmit(t, metadata.Command{AlterGroup: &metadata.AlterGroup{
		Group: "g", Set: map[string]*string{configdef.DeadLetterTopic: new("dlq.missing")},
	}})

	for api, err := range c.setGroupConfigByEveryAPI("share.auto.offset.reset", "earliest") {
		if err != nil {
			t.Errorf("%s: %v", api, err)
		}
	}
}
