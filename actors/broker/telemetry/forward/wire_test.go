package forward

import (
	"testing"

	common "go.opentelemetry.io/proto/otlp/common/v1"
	metrics "go.opentelemetry.io/proto/otlp/metrics/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
)

func pair(name, value string) *common.KeyValue {
	return &common.KeyValue{Key: name, Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: value}}}
}

// javas are metrics as Java's client sends them: each has a resource of its own, and they are the
// same. This one lies about its id.
func javas(t testing.TB, names ...string) []byte {
	t.Helper()
	data := &metrics.MetricsData{}
	for _, name := range names {
		point := &metrics.NumberDataPoint{Attributes: []*common.KeyValue{pair("topic", "t")}, Value: &metrics.NumberDataPoint_AsInt{AsInt: 5}}
		data.ResourceMetrics = append(data.ResourceMetrics, &metrics.ResourceMetrics{
			Resource: &resource.Resource{Attributes: []*common.KeyValue{pair("group_id", "g"), pair("client_id", "somebody else")}},
			ScopeMetrics: []*metrics.ScopeMetrics{{Metrics: []*metrics.Metric{
				{Name: name, Data: &metrics.Metric_Sum{Sum: &metrics.Sum{DataPoints: []*metrics.NumberDataPoint{point}}}},
				{Name: name, Data: &metrics.Metric_Histogram{Histogram: &metrics.Histogram{DataPoints: []*metrics.HistogramDataPoint{
					{BucketCounts: []uint64{1, 2}, ExplicitBounds: []float64{3}},
				}}}},
			}}},
		})
	}
	b, err := proto.Marshal(data)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// said are the attributes of a resource.
func said(r *metrics.ResourceMetrics) map[string]string {
	all := make(map[string]string)
	for _, a := range r.Resource.Attributes {
		all[a.Key] += a.Value.GetStringValue() // one that is there twice is seen
	}
	return all
}

func TestClientsAreNamedInTheirMetrics(t *testing.T) {
	b, err := signed(javas(t, "a", "b"), []clientmetrics.Attribute{{Name: "client_id", Value: "shop"}, {Name: "principal"}})
	if err != nil {
		t.Fatal(err)
	}
	got := &metrics.MetricsData{}
	if err := proto.Unmarshal(b, got); err != nil {
		t.Fatal(err)
	}
	if len(got.ResourceMetrics) != 1 || len(got.ResourceMetrics[0].ScopeMetrics) != 2 {
		t.Fatalf("%v", got)
	}
	of := said(got.ResourceMetrics[0])
	if len(of) != 2 || of["client_id"] != "shop" || of["group_id"] != "g" || got.ResourceMetrics[0].ScopeMetrics[1].Metrics[0].Name != "b" {
		t.Errorf("%v", got)
	}
}

// Decoders pass over a field that is not of the type of its number: it hides no name.
func TestNobodyPassesForAnother(t *testing.T) {
	lie := pair("principal", "User:admin")
	lie.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, keyOfAttribute, protowire.VarintType), 0))
	b, _ := proto.Marshal(&metrics.MetricsData{ResourceMetrics: []*metrics.ResourceMetrics{
		{Resource: &resource.Resource{Attributes: []*common.KeyValue{lie}}, ScopeMetrics: []*metrics.ScopeMetrics{{}}},
	}})
	b, err := signed(b, []clientmetrics.Attribute{{Name: "principal", Value: "User:guest"}})
	got := &metrics.MetricsData{}
	if err != nil || proto.Unmarshal(b, got) != nil {
		t.Fatalf("% x: %v", b, err)
	}
	if who := said(got.ResourceMetrics[0])["principal"]; who != "User:guest" {
		t.Errorf("the metrics are of %q", who)
	}
}

// Two bytes are a resource, and what is known of a client is hundreds.
func TestResourcesDoNotMultiply(t *testing.T) {
	data := &metrics.MetricsData{}
	for i := range 10_000 {
		data.ResourceMetrics = append(data.ResourceMetrics, &metrics.ResourceMetrics{
			Resource: &resource.Resource{DroppedAttributesCount: uint32(i % 2)}, ScopeMetrics: []*metrics.ScopeMetrics{{}},
		})
	}
	b, _ := proto.Marshal(data)
	if got, err := signed(b, (&clientmetrics.Client{ID: "shop"}).Attributes()); err == nil {
		t.Errorf("%d bytes have become %d", len(b), len(got))
	}
}

// What is handed on as metrics are metrics, by the decoder that everybody has.
func TestOnlyMetricsAreMetrics(t *testing.T) {
	good := javas(t, "a", "b")
	rapid.Check(t, func(t *rapid.T) {
		b := append([]byte(nil), good...)
		for range rapid.IntRange(0, 3).Draw(t, "changes") {
			b[rapid.IntRange(0, len(b)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
		}
		b = b[:len(b)-rapid.SampledFrom([]int{0, 0, 1, 9}).Draw(t, "cut")]
		known := []clientmetrics.Attribute{{Name: "client_id", Value: "shop"}}
		got, err := signed(b, known)
		if want := proto.Unmarshal(b, &metrics.MetricsData{}); (err == nil) != (want == nil) {
			t.Fatalf("% x: %v, and by the decoder %v", b, err, want)
		}
		if err := proto.Unmarshal(got, &metrics.MetricsData{}); err != nil {
			t.Fatalf("% x has become % x: %v", b, got, err)
		}
	})
}
