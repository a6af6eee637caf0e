package handler

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const ofMetrics = kmsg.ConfigResourceTypeClientMetrics

// subscription tells the settings of a subscription that somebody has set.
func subscription(t *testing.T, c Cluster, name string) string {
	t.Helper()
	var own []string
	got := answer[*kmsg.DescribeConfigsResponse](t, c, describeConfigs, configsOf(ofMetrics, name)).Resources[0]
	for _, one := range got.Configs {
		if one.Source == kmsg.ConfigSourceClientMetricsConfig {
			own = append(own, one.Name+"="+*one.Value)
		}
	}
	if len(got.Configs) != 3 {
		t.Errorf("%d settings of %q: %v", len(got.Configs), name, told(got.ErrorCode, got.ErrorMessage))
	}
	return strings.Join(own, " ")
}

func TestSubscriptionsAreSettings(t *testing.T) {
	c := &bounded{operate(t, 3), 1000}
	const set, remove, add, subtract = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete, kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract
	for i, one := range []struct {
		name, setting, value string
		op                   kmsg.IncrementalAlterConfigOp
		want                 *kerr.Error
		text, after          string
	}{
		{"s", "metrics", "a.,b.", set, nil, "", "metrics=a.,b."},
		{"s", "metrics", "c.", add, nil, "", "metrics=a.,b.,c."},
		{"s", "metrics", "a.,b.", subtract, nil, "", "metrics=c."},
		{"s", "match", "client_id=x", add, nil, "", "match=client_id=x metrics=c."},
		{"s", "match", "color=red", add, kerr.InvalidConfig, "Illegal client matching pattern: color=red", "match=client_id=x metrics=c."},
		{"s", "match", "", remove, nil, "", "metrics=c."},
		{"s", "interval.ms", "5", add, kerr.InvalidConfig, "append or subtract", "metrics=c."},
		{"s", "interval.ms", "5", set, kerr.InvalidRequest, "interval must be between", "metrics=c."},
		{"s", "x", "5", set, kerr.InvalidRequest, "Unknown client metrics configuration: x", "metrics=c."},
		{"", "metrics", "a.", set, kerr.InvalidRequest, "Subscription name can't be empty", ""},
		{"s", "metrics", "", remove, nil, "", ""},
	} {
		r, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
		r.Version, resource.ResourceType, resource.ResourceName = 1, ofMetrics, one.name
		resource.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: one.setting, Op: one.op, Value: &one.value}}
		r.Resources = append(r.Resources, resource)
		got := answer[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs, r).Resources[0]
		says(t, fmt.Sprint("change ", i+1), told(got.ErrorCode, got.ErrorMessage), one.want, one.text)
		if after := subscription(t, c, "s"); one.name != "" && after != one.after {
			t.Errorf("after change %d it is %s", i+1, after)
		}
	}
	if len(c.Image().ClientMetrics) != 0 {
		t.Error("a subscription without settings is still there")
	}
}

func TestSubscriptionsAreReplacedAndListed(t *testing.T) {
	c := &bounded{operate(t, 3), 1000}
	for _, setting := range []string{"metrics", "match", "metrics"} {
		r, value := kmsg.NewPtrAlterConfigsRequest(), "client_id=x"
		r.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: ofMetrics, ResourceName: "s", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: setting, Value: &value}}}}
		if code := answer[*kmsg.AlterConfigsResponse](t, c, alterConfigs, r).Resources[0].ErrorCode; code != 0 || subscription(t, c, "s") != setting+"=client_id=x" {
			t.Errorf("%v: %s", kerr.ErrorForCode(code), subscription(t, c, "s"))
		}
	}
	r := kmsg.NewPtrListConfigResourcesRequest() // of version 0, as kafka-client-metrics.sh before 4.1
	if got := answer[*kmsg.ListConfigResourcesResponse](t, c, listConfigResources, r).ConfigResources; len(got) != 1 || got[0].Name != "s" {
		t.Errorf("listed are %v", got)
	}
}

// They belong to the cluster, as in Kafka.
func TestSubscriptionsNeedRightsOnTheCluster(t *testing.T) {
	c := &bounded{operate(t, 3), 1000}
	c.rights = allowing(func(r Permission) bool { return r.Kind != authz.Cluster })
	if code := answer[*kmsg.DescribeConfigsResponse](t, c, describeConfigs, configsOf(ofMetrics, "s")).Resources[0].ErrorCode; code != kerr.ClusterAuthorizationFailed.Code {
		t.Errorf("described: %v", kerr.ErrorForCode(code))
	}
	r := kmsg.NewPtrAlterConfigsRequest()
	r.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: ofMetrics, ResourceName: "s"}}
	if code := answer[*kmsg.AlterConfigsResponse](t, c, alterConfigs, r).Resources[0].ErrorCode; code != kerr.ClusterAuthorizationFailed.Code {
		t.Errorf("altered: %v", kerr.ErrorForCode(code))
	}
}

// untold is a cluster in which nobody wants metrics of clients.
type untold struct{ *operated }

func (u untold) ClientMetrics() *clientmetrics.Keeper { return clientmetrics.NewKeeper(nil, nil) }

// As Kafka's brokers without a plugin for it.
func TestClientsAreAskedOnlyWhereSomebodyWantsToKnow(t *testing.T) {
	table := NewTable(untold{&operated{}}, nil, nil, nil, slog.New(slog.DiscardHandler))
	if len(table.versions) != len(apis)-2 || !table.Supports(int16(kmsg.PushTelemetry), 0) {
		t.Errorf("%d of %d are advertised", len(table.versions), len(apis))
	}
}

// What a part of the cluster's nodes would not understand is refused, also when it is only tried.
func TestSettingsWaitForTheLevel(t *testing.T) {
	c := newGuarding(t, map[string]int16{metadata.ClusterVersion: metadata.Level4 - 1})
	for _, one := range []struct {
		kind        kmsg.ConfigResourceType
		name, value string
		want        *kerr.Error
	}{
		{ofMetrics, "metrics", "a.", kerr.UnsupportedVersion},
		{kmsg.ConfigResourceTypeGroupConfig, "share.auto.offset.reset", "by_duration:P7D", kerr.UnsupportedVersion},
		{kmsg.ConfigResourceTypeGroupConfig, "share.auto.offset.reset", "earliest", nil},
	} {
		for _, only := range []bool{true, false} {
			r, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
			r.Version, r.ValidateOnly, resource.ResourceType, resource.ResourceName = 1, only, one.kind, "s"
			resource.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: one.name, Value: &one.value}}
			r.Resources = append(r.Resources, resource)
			got := answer[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs, r).Resources[0]
			says(t, one.name+"="+one.value, told(got.ErrorCode, got.ErrorMessage), one.want, "")
		}
	}
}
