package handler_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A minimum compaction lag above the maximum is rejected on topic creation and alteration. Broker
// defaults apply to unset values.
func TestCompactionLagRangeValidation(t *testing.T) {
	const minLag, maxLag = "min.compaction.lag.ms", "max.compaction.lag.ms"
	c := newCluster(t, map[string]string{maxLag: "2000"})
	create := func(configs map[string]string) int16 {
		r, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
		r.Version, r.ValidateOnly = 7, true
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "another", 1, 1
		for name, value := range configs {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
		}
		r.Topics = append(r.Topics, topic)
		return sendRequest[*kmsg.CreateTopicsResponse](c, r).Topics[0].ErrorCode
	}
	alter := func(name, value string, op kmsg.IncrementalAlterConfigOp) int16 {
		r, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
		r.Version, r.ValidateOnly = 1, true
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, c.topic
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: op, Value: &value})
		r.Resources = append(r.Resources, resource)
		return sendRequest[*kmsg.IncrementalAlterConfigsResponse](c, r).Resources[0].ErrorCode
	}
	replace := func(name, value string) int16 {
		r, resource := kmsg.NewPtrAlterConfigsRequest(), kmsg.NewAlterConfigsRequestResource()
		r.Version, r.ValidateOnly = 2, true
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, c.topic
		resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: name, Value: &value})
		r.Resources = append(r.Resources, resource)
		return sendRequest[*kmsg.AlterConfigsResponse](c, r).Resources[0].ErrorCode
	}
	bad := kerr.InvalidConfig.Code
	for name, got := range map[string][2]int16{
		"create with min above max":    {create(map[string]string{minLag: "10", maxLag: "5"}), bad},
		"create with min equal to max": {create(map[string]string{minLag: "5", maxLag: "5"}), 0},
		"create with only min":         {create(map[string]string{minLag: "9000000000000"}), 0},
		"set min above max":            {alter(minLag, "2001", kmsg.IncrementalAlterConfigOpSet), bad},
		"set min equal to max":         {alter(minLag, "2000", kmsg.IncrementalAlterConfigOpSet), 0},
		"another setting":              {alter("retention.ms", "1", kmsg.IncrementalAlterConfigOpSet), 0},
		"delete max":                   {alter(maxLag, "", kmsg.IncrementalAlterConfigOpDelete), 0},
		"replace all with larger min":  {replace(minLag, "2001"), 0},
		"replace all with smaller max": {replace(maxLag, "1"), 0},
	} {
		if got[0] != got[1] {
			t.Errorf("%s: %v, want %v", name, kerr.ErrorForCode(got[0]), kerr.ErrorForCode(got[1]))
		}
	}
}
