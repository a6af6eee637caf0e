package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

func TestDeadLetterSettingRecordsAuthorizedOwner(t *testing.T) {
	c := newMultiUserCluster(t)
	c.createTopicWithConfigs(t, "dlq.a", deadLetterTopicConfigs)
	alice, mallory := userAt("alice", "10.0.0.1"), userAt("mallory", "10.0.0.2")
	c.denied = func(by authz.Client, o authz.Operation, _ authz.Resource) bool {
		return by == mallory && o == authz.Write
	}
	const topic, owner = configdef.DeadLetterTopic, "troupe.owner." + configdef.DeadLetterTopic
	const byAlice = "dlq.a 10.0.0.1 User:alice"
	for i, step := range []struct {
		from      authz.Client
		name      string
		value     *string
		wantErr   error
		wantOwner string
	}{
		{alice, topic, new("dlq.a"), nil, byAlice},
		{mallory, topic, new("dlq.b"), kerr.TopicAuthorizationFailed, byAlice},
		{mallory, owner, new("dlq.a 10.0.0.1 User:admin"), kerr.InvalidConfig, byAlice},
		{mallory, "troupe.source.secret", new("dlq.a"), kerr.InvalidConfig, byAlice},
		{mallory, owner, nil, nil, byAlice},
		{mallory, topic, nil, nil, ""},
	} {
		config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: step.name, Value: step.value}
		if step.value == nil {
			config.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		r := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{config},
		}}}
		err := kerr.ErrorForCode(c.sendAs(step.from, r).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
		if got := c.Image().GroupConfigs["g"][owner]; err != step.wantErr || got != step.wantOwner {
			t.Errorf("step %d: got error %v and owner %q, want %v and %q", i, err, got, step.wantErr, step.wantOwner)
		}
	}
}
