package handler

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// configsOf asks for the settings of resources of a kind.
func configsOf(kind kmsg.ConfigResourceType, names ...string) *kmsg.DescribeConfigsRequest {
	r := kmsg.NewPtrDescribeConfigsRequest()
	r.Version = 4
	for _, name := range names {
		resource := kmsg.NewDescribeConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kind, name
		r.Resources = append(r.Resources, resource)
	}
	return r
}

// Any name is one of a group with settings: the answer to a list of them would be hundreds of times
// as large.
func TestGroupsThatAreMadeUpAreDescribedUpToANumber(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	value, names := "1", make([]string, 5000)
	for i := range names {
		names[i] = fmt.Sprint(i)
	}
	last := names[len(names)-1]
	c.give(t, metadata.Command{AlterGroup: &metadata.AlterGroup{Group: last, Set: map[string]*string{"share.record.lock.duration.ms": &value}}})
	described := 0
	for _, r := range answer[*kmsg.DescribeConfigsResponse](t, c, describeConfigs, configsOf(kmsg.ConfigResourceTypeGroupConfig, names...)).Resources {
		switch {
		case len(r.Configs) > 0:
			described++
		case r.ErrorCode != kerr.PolicyViolation.Code || r.ResourceName == last:
			t.Fatalf("group %s: %v", r.ResourceName, kerr.ErrorForCode(r.ErrorCode))
		}
	}
	if described != maxUnconfiguredResources+1 {
		t.Errorf("%d groups are described", described)
	}
}

func TestANodeIsDescribedOnceHoweverItsNumberIsWritten(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	got := answer[*kmsg.DescribeConfigsResponse](t, c, describeConfigs, configsOf(kmsg.ConfigResourceTypeBroker, "1", "01", "+1", "2"))
	if len(got.Resources) != 2 {
		t.Errorf("%d nodes are described", len(got.Resources))
	}
}

func TestAGroupNeedsANameToHaveSettings(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	got := answer[*kmsg.DescribeConfigsResponse](t, c, describeConfigs, configsOf(kmsg.ConfigResourceTypeGroupConfig, "")).Resources[0]
	if got.ErrorCode != kerr.InvalidRequest.Code || len(got.Configs) > 0 {
		t.Errorf("%v", kerr.ErrorForCode(got.ErrorCode))
	}
}

// Kafka takes an empty list of names for null.
func TestNoNamesOfSettingsAreAllOfThem(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	for _, kind := range []kmsg.ConfigResourceType{kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeGroupConfig} {
		r := configsOf(kind, "t")
		all := len(answer[*kmsg.DescribeConfigsResponse](t, c, describeConfigs, r).Resources[0].Configs)
		r.Resources[0].ConfigNames = []string{}
		if n := len(answer[*kmsg.DescribeConfigsResponse](t, c, describeConfigs, r).Resources[0].Configs); n != all || n == 0 {
			t.Errorf("%s: %d settings of %d", kind, n, all)
		}
	}
}

// MirrorMaker removes whatever is default at its source, and that may be a setting of another
// version of Kafka: the rest of the change counts all the same.
func TestASettingThatIsNotKnownMayBeRemoved(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	alter := func(kind kmsg.ConfigResourceType, known, value string, op kmsg.IncrementalAlterConfigOp) int16 {
		r, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
		r.Version, resource.ResourceType, resource.ResourceName = 1, kind, "t"
		resource.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "message.downconversion.enable", Op: op, Value: &value}, {Name: known, Value: &value},
		}
		r.Resources = append(r.Resources, resource)
		return answer[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs, r).Resources[0].ErrorCode
	}
	for kind, known := range map[kmsg.ConfigResourceType]string{kmsg.ConfigResourceTypeTopic: "retention.ms", kmsg.ConfigResourceTypeGroupConfig: "streams.num.standby.replicas"} {
		if code := alter(kind, known, "1", kmsg.IncrementalAlterConfigOpDelete); code != 0 {
			t.Errorf("%s, removed: %v", kind, kerr.ErrorForCode(code))
		}
		if code := alter(kind, known, "2", kmsg.IncrementalAlterConfigOpSet); code != kerr.InvalidConfig.Code {
			t.Errorf("%s, set: %v", kind, kerr.ErrorForCode(code))
		}
	}
	if got := c.Image().Topics["t"].Configs["retention.ms"]; got != "1" {
		t.Errorf("retention.ms is %q", got)
	}
	if got := c.Image().GroupConfigs["t"]["streams.num.standby.replicas"]; got != "1" {
		t.Errorf("streams.num.standby.replicas is %q", got)
	}
}
