package messaging

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	metrics "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/telemetry"
	exporters "github.com/troupe-mq/troupe/actors/telemetry/otlp"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/e2e/internal/otlp"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startExportingBroker starts a broker that exports to receiver, if non-empty, and returns its
// address.
func startExportingBroker(t *testing.T, receiver string) string {
	t.Helper()
	c := broker.Config{
		Internal: &hooks.Options{
			Env: hooks.WithNetwork(hooks.InMemory(memory.New()), transport.NewNetwork(), 1),
			Telemetry: telemetry.Options{
				Endpoint: receiver, Protocol: "grpc", PushInterval: time.Hour, Exporters: exporters.Exporters{},
			},
		},
		NodeID:      1,
		DataDir:     t.TempDir(),
		Listeners:   []broker.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}},
		Control:     broker.Endpoint{Listen: "127.0.0.1:0"},
		Bulk:        broker.Endpoint{Listen: "127.0.0.1:0"},
		MemoryLimit: 256 << 20,
	}
	b, err := broker.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), polltest.HangTimeout)
		defer cancel()
		if err := b.Stop(ctx); err != nil {
			t.Error(err)
		}
	})
	select {
	case <-b.Ready():
	case <-time.After(polltest.HangTimeout):
		t.Fatal("the broker is not ready")
	}
	return b.Addresses().Kafka[0].Advertised
}

func newMetricsClient(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.AllowAutoTopicCreation())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// alterSubscription changes the subscription "test", and returns the error code.
func alterSubscription(t *testing.T, c *kgo.Client, op kmsg.IncrementalAlterConfigOp, pairs ...string) int16 {
	t.Helper()
	r, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeClientMetrics, "test"
	for i := 0; i < len(pairs); i += 2 {
		set := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		set.Name, set.Value, set.Op = pairs[i], &pairs[i+1], op
		resource.Configs = append(resource.Configs, set)
	}
	r.Resources = append(r.Resources, resource)
	resp, err := r.RequestWith(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Resources[0].ErrorCode
}

const configSet = kmsg.IncrementalAlterConfigOpSet

// waitForClientMetric returns the first matching client metric.
func waitForClientMetric(t *testing.T, r *otlp.Receiver, matches func(otlp.ClientMetric) bool) otlp.ClientMetric {
	t.Helper()
	timeout, tick := time.After(polltest.HangTimeout), time.NewTicker(20*time.Millisecond)
	defer tick.Stop()
	for {
		for _, one := range r.ClientMetrics() {
			if matches(one) {
				return one
			}
		}
		select {
		case <-tick.C:
		case <-timeout:
			t.Fatalf("timed out waiting for client metric; got %v", r.ClientMetrics())
		}
	}
}

// franz-go pushes metrics automatically, like the Java client.
func TestClientMetricsForwarded(t *testing.T) {
	receiver := otlp.Listen(t)
	address := startExportingBroker(t, receiver.URL())
	admin := newMetricsClient(t, address, kgo.DisableClientMetrics())
	if code := alterSubscription(t, admin, configSet,
		"metrics", "org.apache.kafka.producer.", "interval.ms", "100", "match", "client_id=shop-.*"); code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	c := newMetricsClient(t, address, kgo.ClientID("shop-1"), kgo.SoftwareNameAndVersion("shop", "1.2"))
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	got := waitForClientMetric(t, receiver, func(p otlp.ClientMetric) bool {
		return strings.HasPrefix(p.Name, "org.apache.kafka.producer.")
	})
	for name, want := range map[string]string{
		"client_id": "shop-1", "client_software_name": "shop", "client_software_version": "1.2",
		"client_source_address": "127.0.0.1",
		"principal":             "User:ANONYMOUS", "troupe.node.id": "1",
		"service.instance.id": got.Resource["client_instance_id"],
	} {
		if got.Resource[name] != want {
			t.Errorf("%s is %q, want %q: %v", name, got.Resource[name], want, got.Resource)
		}
	}
}

// This test checks the responses to raw GetTelemetrySubscriptions and PushTelemetry requests.
func TestTelemetrySubscribeAndPush(t *testing.T) {
	receiver := otlp.Listen(t)
	c := newMetricsClient(t, startExportingBroker(t, receiver.URL()), kgo.DisableClientMetrics())
	if code := alterSubscription(t, c, configSet, "metrics", "a.,b.", "interval.ms", "3600000"); code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	req := kmsg.NewPtrGetTelemetrySubscriptionsRequest()
	get := func() *kmsg.GetTelemetrySubscriptionsResponse {
		t.Helper()
		r, err := req.RequestWith(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	sub := get()
	if sub.ErrorCode != 0 || sub.ClientInstanceID == ([16]byte{}) ||
		strings.Join(sub.RequestedMetrics, " ") != "a. b." ||
		sub.PushIntervalMillis != 3600000 || sub.TelemetryMaxBytes != 1<<20 || !sub.DeltaTemporality ||
		len(sub.AcceptedCompressionTypes) != 4 {
		t.Errorf("%+v", sub)
	}
	if req.ClientInstanceID = sub.ClientInstanceID; get().ErrorCode != kerr.ThrottlingQuotaExceeded.Code {
		t.Error("repeated subscription request was not throttled")
	}
	data, err := proto.Marshal(&metrics.MetricsData{
		ResourceMetrics: []*metrics.ResourceMetrics{
			{ScopeMetrics: []*metrics.ScopeMetrics{{Metrics: []*metrics.Metric{{Name: "a.b"}}}}},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	push := func(id [16]byte, subscription int32, body []byte, last bool) error {
		t.Helper()
		r := kmsg.NewPtrPushTelemetryRequest()
		r.ClientInstanceID, r.SubscriptionID, r.Metrics, r.Terminating = id, subscription, body, last
		resp, err := r.RequestWith(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	id := sub.ClientInstanceID
	for i, one := range []struct{ got, want error }{
		{push([16]byte{}, 0, data, false), kerr.InvalidRequest},
		{push([16]byte{15: 1}, 0, data, false), kerr.InvalidRequest},
		{push(id, sub.SubscriptionID, data, false), nil},
		{push(id, sub.SubscriptionID, data, false), kerr.ThrottlingQuotaExceeded},
		{push(id, sub.SubscriptionID, []byte("no metrics"), true), kerr.InvalidRecord},
		{push(id, sub.SubscriptionID, data, false), kerr.InvalidRequest},
	} {
		if one.got != one.want {
			t.Errorf("push %d: got %v, want %v", i+1, one.got, one.want)
		}
	}
	waitForClientMetric(t, receiver, func(p otlp.ClientMetric) bool { return p.Name == "a.b" })
	if code := alterSubscription(t, c, kmsg.IncrementalAlterConfigOpSubtract, "metrics", "b."); code != 0 {
		t.Error(kerr.ErrorForCode(code))
	}
	if again := get(); again.ErrorCode != 0 || again.SubscriptionID == sub.SubscriptionID ||
		strings.Join(again.RequestedMetrics, " ") != "a." {
		t.Errorf("unexpected response after the subscription changed: %+v", again)
	}
}

// As in Kafka, the telemetry APIs are advertised only if a receiver is configured.
func TestTelemetryAPIsHiddenWithoutReceiver(t *testing.T) {
	c := newMetricsClient(t, startExportingBroker(t, ""), kgo.DisableClientMetrics())
	r := kmsg.NewPtrApiVersionsRequest()
	r.Version, r.ClientSoftwareName, r.ClientSoftwareVersion = 3, "test", "1"
	resp, err := r.RequestWith(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range resp.ApiKeys {
		if k.ApiKey == int16(kmsg.GetTelemetrySubscriptions) || k.ApiKey == int16(kmsg.PushTelemetry) {
			t.Errorf("%s is advertised without a receiver", kmsg.NameForKey(k.ApiKey))
		}
	}
}
