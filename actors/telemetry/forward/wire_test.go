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
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func stringAttribute(name, value string) *common.KeyValue {
	return &common.KeyValue{Key: name, Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: value}}}
}

// javaClientMetrics encodes metrics as the Java client does, with an identical resource for each.
// The client_id attribute is spoofed.
func javaClientMetrics(t testing.TB, names ...string) []byte {
	t.Helper()
	data := &metrics.MetricsData{}
	for _, name := range names {
		point := &metrics.NumberDataPoint{
			Attributes: []*common.KeyValue{stringAttribute("topic", "t")},
			Value:      &metrics.NumberDataPoint_AsInt{AsInt: 5},
		}
		data.ResourceMetrics = append(data.ResourceMetrics, &metrics.ResourceMetrics{
			Resource: &resource.Resource{
				Attributes: []*common.KeyValue{
					stringAttribute("group_id", "g"), stringAttribute("client_id", "somebody else"),
				},
			},
			ScopeMetrics: []*metrics.ScopeMetrics{{Metrics: []*metrics.Metric{
				{
					Name: name,
					Data: &metrics.Metric_Sum{Sum: &metrics.Sum{DataPoints: []*metrics.NumberDataPoint{point}}},
				},
				{Name: name, Data: &metrics.Metric_Histogram{
					Histogram: &metrics.Histogram{DataPoints: []*metrics.HistogramDataPoint{
						{BucketCounts: []uint64{1, 2}, ExplicitBounds: []float64{3}},
					}},
				}},
			}}},
		})
	}
	b, err := proto.Marshal(data)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// resourceAttributes returns a resource's attributes by name.
func resourceAttributes(r *metrics.ResourceMetrics) map[string]string {
	all := make(map[string]string)
	for _, a := range r.Resource.Attributes {
		all[a.Key] += a.Value.GetStringValue() // concatenation exposes duplicates
	}
	return all
}

func TestAddClientAttributes(t *testing.T) {
	b, err := addClientAttributes(javaClientMetrics(t, "a", "b"),
		[]clientmetrics.Attribute{{Name: "client_id", Value: "shop"}, {Name: "principal"}})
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
	attrs := resourceAttributes(got.ResourceMetrics[0])
	if len(attrs) != 2 || attrs["client_id"] != "shop" || attrs["group_id"] != "g" ||
		got.ResourceMetrics[0].ScopeMetrics[1].Metrics[0].Name != "b" {
		t.Errorf("%v", got)
	}
}

// Decoders skip a field with the wrong wire type, so such a field must not hide an attribute's key.
func TestAddClientAttributesPreventsSpoofing(t *testing.T) {
	spoofed := stringAttribute("principal", "User:admin")
	spoofed.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, fieldKey, protowire.VarintType),
		0))
	b, _ := proto.Marshal(&metrics.MetricsData{ResourceMetrics: []*metrics.ResourceMetrics{
		{
			Resource:     &resource.Resource{Attributes: []*common.KeyValue{spoofed}},
			ScopeMetrics: []*metrics.ScopeMetrics{{}},
		},
	}})
	b, err := addClientAttributes(b, []clientmetrics.Attribute{{Name: "principal", Value: "User:guest"}})
	got := &metrics.MetricsData{}
	if err != nil || proto.Unmarshal(b, got) != nil {
		t.Fatalf("% x: %v", b, err)
	}
	if principal := resourceAttributes(got.ResourceMetrics[0])["principal"]; principal != "User:guest" {
		t.Errorf("got principal %q, want User:guest", principal)
	}
}

// A two-byte resource gains hundreds of bytes of attributes, so the output size must be limited.
func TestAddClientAttributesLimitsGrowth(t *testing.T) {
	data := &metrics.MetricsData{}
	for i := range 10_000 {
		data.ResourceMetrics = append(data.ResourceMetrics, &metrics.ResourceMetrics{
			Resource:     &resource.Resource{DroppedAttributesCount: uint32(i % 2)},
			ScopeMetrics: []*metrics.ScopeMetrics{{}},
		})
	}
	b, _ := proto.Marshal(data)
	if got, err := addClientAttributes(b, (&clientmetrics.Client{ID: "shop"}).Attributes()); err == nil {
		t.Errorf("%d bytes expanded to %d, want an error", len(b), len(got))
	}
}

// Validation accepts the same inputs as proto.Unmarshal, and the output always decodes.
func TestValidationMatchesProtobufDecoder(t *testing.T) {
	good := javaClientMetrics(t, "a", "b")
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		b := append([]byte(nil), good...)
		for range rapid.IntRange(0, 3).Draw(t, "changes") {
			b[rapid.IntRange(0, len(b)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
		}
		b = b[:len(b)-rapid.SampledFrom([]int{0, 0, 1, 9}).Draw(t, "cut")]
		attrs := []clientmetrics.Attribute{{Name: "client_id", Value: "shop"}}
		got, err := addClientAttributes(b, attrs)
		if want := proto.Unmarshal(b, &metrics.MetricsData{}); (err == nil) != (want == nil) {
			t.Fatalf("% x: got error %v, but proto.Unmarshal returned %v", b, err, want)
		}
		if err := proto.Unmarshal(got, &metrics.MetricsData{}); err != nil {
			t.Fatalf("% x produced invalid output % x: %v", b, got, err)
		}
	})
}
