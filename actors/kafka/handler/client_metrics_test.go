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
)

const metricsResource = kmsg.ConfigResourceTypeClientMetrics

// subscriptionOverrides returns a subscription's explicit settings as space-separated name=value
// pairs.
func subscriptionOverrides(t *testing.T, c Cluster, name string) string {
	t.Helper()
	var overrides []string
	got := callHandler[*kmsg.DescribeConfigsResponse](t, c, describeConfigs,
		describeConfigsRequest(metricsResource, name)).Resources[0]
	for _, tc := range got.Configs {
		if tc.Source == kmsg.ConfigSourceClientMetricsConfig {
			overrides = append(overrides, tc.Name+"="+*tc.Value)
		}
	}
	if len(got.Configs) != 3 {
		t.Errorf("got %d settings for %q (error %v), want 3",
			len(got.Configs), name, responseError(got.ErrorCode, got.ErrorMessage))
	}
	return strings.Join(overrides, " ")
}

func TestClientMetricsIncrementalAlter(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	const set, remove, add, subtract = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete, kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract
	for i, tc := range []struct {
		name, setting, value string
		op                   kmsg.IncrementalAlterConfigOp
		want                 *kerr.Error
		text, after          string
	}{
		{"s", "metrics", "a.,b.", set, nil, "", "metrics=a.,b."},
		{"s", "metrics", "c.", add, nil, "", "metrics=a.,b.,c."},
		{"s", "metrics", "a.,b.", subtract, nil, "", "metrics=c."},
		{"s", "match", "client_id=x", add, nil, "", "match=client_id=x metrics=c."},
		{"s", "match", "color=red", add, kerr.InvalidConfig, "Illegal client matching pattern: color=red",
			"match=client_id=x metrics=c."},
		{"s", "match", "", remove, nil, "", "metrics=c."},
		{"s", "interval.ms", "5", add, kerr.InvalidConfig, "Can't APPEND", "metrics=c."},
		{"s", "interval.ms", "5", set, kerr.InvalidRequest, "interval must be between", "metrics=c."},
		{"s", "x", "5", set, kerr.InvalidRequest, "Unknown client metrics configuration: x", "metrics=c."},
		{"", "metrics", "a.", set, kerr.InvalidRequest, "Subscription name can't be empty", ""},
		{"s", "metrics", "", remove, nil, "", ""},
	} {
		r, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
		r.Version, resource.ResourceType, resource.ResourceName = 1, metricsResource, tc.name
		resource.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: tc.setting, Op: tc.op, Value: &tc.value},
		}
		r.Resources = append(r.Resources, resource)
		got := callHandler[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs, r).Resources[0]
		assertKafkaError(t, fmt.Sprint("change ", i+1), responseError(got.ErrorCode, got.ErrorMessage),
			tc.want, tc.text)
		if after := subscriptionOverrides(t, c, "s"); tc.name != "" && after != tc.after {
			t.Errorf("unexpected settings after change %d: %s", i+1, after)
		}
	}
	if len(c.Image().ClientMetrics) != 0 {
		t.Error("subscription still exists after its last setting was deleted")
	}
}

func TestClientMetricsReplaceAndList(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	for _, setting := range []string{"metrics", "match", "metrics"} {
		r, value := kmsg.NewPtrAlterConfigsRequest(), "client_id=x"
		r.Resources = []kmsg.AlterConfigsRequestResource{
			{
				ResourceType: metricsResource,
				ResourceName: "s",
				Configs:      []kmsg.AlterConfigsRequestResourceConfig{{Name: setting, Value: &value}},
			},
		}
		if code := callHandler[*kmsg.AlterConfigsResponse](t, c, alterConfigs, r).Resources[0].ErrorCode; code != 0 ||
			subscriptionOverrides(t, c, "s") != setting+"=client_id=x" {
			t.Errorf("%v: %s", kerr.ErrorForCode(code), subscriptionOverrides(t, c, "s"))
		}
	}
	r := kmsg.NewPtrListConfigResourcesRequest() // Version 0, as sent by kafka-client-metrics.sh before 4.1.
	if got := callHandler[*kmsg.ListConfigResourcesResponse](t, c, listConfigResources,
		r).ConfigResources; len(got) != 1 || got[0].Name != "s" {
		t.Errorf("got resources %v, want only s", got)
	}
}

// As in Kafka, subscriptions are authorized on the cluster resource.
func TestClientMetricsRequireClusterACL(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	c.authorizer = authorizerFunc(func(r Permission) bool { return r.Kind != authz.Cluster })
	if code := callHandler[*kmsg.DescribeConfigsResponse](t, c, describeConfigs,
		describeConfigsRequest(metricsResource,
			"s")).Resources[0].ErrorCode; code != kerr.ClusterAuthorizationFailed.Code {
		t.Errorf("DescribeConfigs: got %v, want CLUSTER_AUTHORIZATION_FAILED", kerr.ErrorForCode(code))
	}
	r := kmsg.NewPtrAlterConfigsRequest()
	r.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: metricsResource, ResourceName: "s"}}
	if code := callHandler[*kmsg.AlterConfigsResponse](t, c, alterConfigs,
		r).Resources[0].ErrorCode; code != kerr.ClusterAuthorizationFailed.Code {
		t.Errorf("AlterConfigs: got %v, want CLUSTER_AUTHORIZATION_FAILED", kerr.ErrorForCode(code))
	}
}

// noTelemetryCluster is a cluster without a client metrics receiver.
type noTelemetryCluster struct{ *fakeCluster }

func (c noTelemetryCluster) ClientMetrics() *clientmetrics.Manager {
	return clientmetrics.NewManager(nil, nil)
}

// This matches a Kafka broker without a client telemetry plugin.
func TestTelemetryAPIsNotAdvertisedWithoutReceiver(t *testing.T) {
	table := NewTable(noTelemetryCluster{&fakeCluster{}}, nil, nil, nil, slog.New(slog.DiscardHandler))
	if len(table.versions) != len(apis)-2 || !table.Supports(int16(kmsg.PushTelemetry), 0) {
		t.Errorf("%d of %d APIs are advertised, want the two telemetry APIs served but not advertised",
			len(table.versions), len(apis))
	}
}
