package otlp_test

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
	"github.com/troupe-mq/troupe/actors/broker/telemetry"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/internal/otlp"
	"github.com/troupe-mq/troupe/storage/memory"
)

// start starts a broker whose clients' metrics go to a receiver; empty: to none.
func start(t *testing.T, receiver string) string {
	t.Helper()
	c := broker.Config{Telemetry: telemetry.Options{Endpoint: receiver, Protocol: "grpc", PushInterval: time.Hour}, Node: node.Config{
		ID: 1, Dir: t.TempDir(), Listeners: []node.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}},
		Control: node.Endpoint{Listen: "127.0.0.1:0"}, Bulk: node.Endpoint{Listen: "127.0.0.1:0"}, Memory: 256 << 20,
	}}
	c.Environment = broker.WithNetwork(broker.InMemory(memory.New()), broker.NewNetwork(), 1)
	b, err := broker.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := b.Stop(ctx); err != nil {
			t.Error(err)
		}
	})
	select {
	case <-b.Ready():
	case <-time.After(time.Minute):
		t.Fatal("the broker is not ready")
	}
	return b.Addresses().Kafka[0].Advertised
}

func client(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.AllowAutoTopicCreation())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// subscribe changes the subscription "test", and returns the error code.
func subscribe(t *testing.T, c *kgo.Client, op kmsg.IncrementalAlterConfigOp, pairs ...string) int16 {
	t.Helper()
	r, of := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	of.ResourceType, of.ResourceName = kmsg.ConfigResourceTypeClientMetrics, "test"
	for i := 0; i < len(pairs); i += 2 {
		set := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		set.Name, set.Value, set.Op = pairs[i], &pairs[i+1], op
		of.Configs = append(of.Configs, set)
	}
	r.Resources = append(r.Resources, of)
	answer, err := r.RequestWith(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return answer.Resources[0].ErrorCode
}

const set = kmsg.IncrementalAlterConfigOpSet

// arrived waits for a metric of a client.
func arrived(t *testing.T, r *otlp.Receiver, which func(otlp.Pushed) bool) otlp.Pushed {
	t.Helper()
	timeout, tick := time.After(time.Minute), time.NewTicker(20*time.Millisecond)
	defer tick.Stop()
	for {
		for _, one := range r.Pushed() {
			if which(one) {
				return one
			}
		}
		select {
		case <-tick.C:
		case <-timeout:
			t.Fatalf("it does not arrive within a minute: %v", r.Pushed())
		}
	}
}

// franz-go sends its metrics by itself, as Java's client does.
func TestAClientsMetricsArrive(t *testing.T) {
	receiver := otlp.Listen(t)
	address := start(t, receiver.URL())
	quiet := client(t, address, kgo.DisableClientMetrics())
	if code := subscribe(t, quiet, set, "metrics", "org.apache.kafka.producer.", "interval.ms", "100", "match", "client_id=shop-.*"); code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	c := client(t, address, kgo.ClientID("shop-1"), kgo.SoftwareNameAndVersion("shop", "1.2"))
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	got := arrived(t, receiver, func(p otlp.Pushed) bool { return strings.HasPrefix(p.Name, "org.apache.kafka.producer.") })
	for name, want := range map[string]string{
		"client_id": "shop-1", "client_software_name": "shop", "client_software_version": "1.2", "client_source_address": "127.0.0.1",
		"principal": "User:ANONYMOUS", "troupe.node.id": "1", "service.instance.id": got.Of["client_instance_id"],
	} {
		if got.Of[name] != want {
			t.Errorf("%s is %q, want %q: %v", name, got.Of[name], want, got.Of)
		}
	}
}

// What a client is told that does it by hand.
func TestClientsAskAndPush(t *testing.T) {
	receiver := otlp.Listen(t)
	c := client(t, start(t, receiver.URL()), kgo.DisableClientMetrics())
	if code := subscribe(t, c, set, "metrics", "a.,b.", "interval.ms", "3600000"); code != 0 {
		t.Fatal(kerr.ErrorForCode(code))
	}
	ask := kmsg.NewPtrGetTelemetrySubscriptionsRequest()
	get := func() *kmsg.GetTelemetrySubscriptionsResponse {
		t.Helper()
		r, err := ask.RequestWith(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	wanted := get()
	if wanted.ErrorCode != 0 || wanted.ClientInstanceID == ([16]byte{}) || strings.Join(wanted.RequestedMetrics, " ") != "a. b." ||
		wanted.PushIntervalMillis != 3600000 || wanted.TelemetryMaxBytes != 1<<20 || !wanted.DeltaTemporality || len(wanted.AcceptedCompressionTypes) != 4 {
		t.Errorf("%+v", wanted)
	}
	if ask.ClientInstanceID = wanted.ClientInstanceID; get().ErrorCode != kerr.ThrottlingQuotaExceeded.Code {
		t.Error("it may ask again at once")
	}
	data, err := proto.Marshal(&metrics.MetricsData{ResourceMetrics: []*metrics.ResourceMetrics{{ScopeMetrics: []*metrics.ScopeMetrics{{Metrics: []*metrics.Metric{{Name: "a.b"}}}}}}})
	if err != nil {
		t.Fatal(err)
	}
	push := func(id [16]byte, subscription int32, body []byte, last bool) error {
		t.Helper()
		r := kmsg.NewPtrPushTelemetryRequest()
		r.ClientInstanceID, r.SubscriptionID, r.Metrics, r.Terminating = id, subscription, body, last
		answer, err := r.RequestWith(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(answer.ErrorCode)
	}
	id := wanted.ClientInstanceID
	for i, one := range []struct{ got, want error }{
		{push([16]byte{}, 0, data, false), kerr.InvalidRequest},
		{push([16]byte{15: 1}, 0, data, false), kerr.InvalidRequest},
		{push(id, wanted.SubscriptionID, data, false), nil},
		{push(id, wanted.SubscriptionID, data, false), kerr.ThrottlingQuotaExceeded},
		{push(id, wanted.SubscriptionID, []byte("no metrics"), true), kerr.InvalidRecord},
		{push(id, wanted.SubscriptionID, data, false), kerr.InvalidRequest},
	} {
		if one.got != one.want {
			t.Errorf("push %d is told %v, want %v", i+1, one.got, one.want)
		}
	}
	arrived(t, receiver, func(p otlp.Pushed) bool { return p.Name == "a.b" })
	if code := subscribe(t, c, kmsg.IncrementalAlterConfigOpSubtract, "metrics", "b."); code != 0 {
		t.Error(kerr.ErrorForCode(code))
	}
	if again := get(); again.ErrorCode != 0 || again.SubscriptionID == wanted.SubscriptionID || strings.Join(again.RequestedMetrics, " ") != "a." {
		t.Errorf("after a change: %+v", again)
	}
}

// As in Kafka: only where somebody wants them.
func TestWithoutAReceiverClientsAreNotAsked(t *testing.T) {
	c := client(t, start(t, ""), kgo.DisableClientMetrics())
	r := kmsg.NewPtrApiVersionsRequest()
	r.Version, r.ClientSoftwareName, r.ClientSoftwareVersion = 3, "test", "1"
	answer, err := r.RequestWith(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range answer.ApiKeys {
		if k.ApiKey == int16(kmsg.GetTelemetrySubscriptions) || k.ApiKey == int16(kmsg.PushTelemetry) {
			t.Errorf("%s is told", kmsg.NameForKey(k.ApiKey))
		}
	}
}
