package telemetry

import (
	"context"
	"crypto/rand"
	"strconv"
	"sync"
	"sync/atomic"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
)

// nodeResource provides the OpenTelemetry resource of a node. An SDK provider's resource is
// immutable, but the cluster ID is unknown until the node has loaded or received its metadata.
type nodeResource struct {
	initial *resource.Resource
	joined  atomic.Pointer[resource.Resource] // initial with the cluster ID and the final instance ID
	source  atomic.Pointer[Source]
	nodeID  string
}

const instanceIDKey = attribute.Key("service.instance.id")

// temporaryInstancePrefix replaces the cluster ID in the instance ID until the node knows it. All
// signals of the process share it.
var temporaryInstancePrefix = sync.OnceValue(rand.Text)

// instanceID returns a service.instance.id. It must be globally unique, which a node ID is not.
func instanceID(cluster, node string) string { return cluster + "/" + node }

func newNodeResource(o Options) *nodeResource {
	id := strconv.Itoa(int(o.NodeID))

	// Later options take precedence.
	r, err := resource.New(context.Background(),
		resource.WithAttributes(attribute.String("service.name", "troupe"),
			attribute.String("service.version", o.Version),
			instanceIDKey.String(instanceID(temporaryInstancePrefix(), id))),
		resource.WithTelemetrySDK(), resource.WithHost(), resource.WithFromEnv(),
		resource.WithAttributes(attribute.String("troupe.node.id", id)))
	if err != nil {
		otel.Handle(err) // r contains the valid attributes.
	}
	return &nodeResource{initial: r, nodeID: id}
}

// current returns the resource, including the cluster ID if it is known. It never blocks.
func (n *nodeResource) current() *resource.Resource {
	if r := n.joined.Load(); r != nil {
		return r
	}

	source := n.source.Load()
	if source == nil {
		return n.initial
	}
	id := (*source).Image().ClusterID
	if id == "" {
		return n.initial
	}

	// An instance ID from OTEL_RESOURCE_ATTRIBUTES remains. Of duplicate keys, the last one applies.
	attributes := append(n.initial.Attributes(), attribute.String("troupe.cluster.id", id))
	instance, _ := n.initial.Set().Value(instanceIDKey)
	if instance.AsString() == instanceID(temporaryInstancePrefix(), n.nodeID) {
		attributes = append(attributes, instanceIDKey.String(instanceID(id, n.nodeID)))
	}

	n.joined.CompareAndSwap(nil, resource.NewWithAttributes(n.initial.SchemaURL(), attributes...))
	return n.joined.Load()
}

// resourceMetricExporter exports metrics with the node's current resource.
type resourceMetricExporter struct {
	metric.Exporter
	resource *nodeResource
}

// Export implements metric.Exporter.
func (e resourceMetricExporter) Export(ctx context.Context, m *metricdata.ResourceMetrics) error {
	current := metricdata.ResourceMetrics{Resource: e.resource.current(), ScopeMetrics: m.ScopeMetrics}
	return e.Exporter.Export(ctx, &current)
}

// resourceSpanExporter exports spans with the node's current resource.
type resourceSpanExporter struct {
	sdk.SpanExporter
	resource *nodeResource
}

// ExportSpans implements sdk.SpanExporter.
func (e resourceSpanExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	wrapped := make([]sdk.ReadOnlySpan, len(spans))
	for i, s := range spans {
		wrapped[i] = resourceSpan{ReadOnlySpan: s, resource: e.resource.current()}
	}
	return e.SpanExporter.ExportSpans(ctx, wrapped)
}

type resourceSpan struct {
	sdk.ReadOnlySpan
	resource *resource.Resource
}

// Resource implements sdk.ReadOnlySpan.
func (s resourceSpan) Resource() *resource.Resource { return s.resource }
