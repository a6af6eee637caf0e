package telemetry

import (
	"context"
	"strconv"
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
	joined  atomic.Pointer[resource.Resource] // initial plus the cluster ID
	source  atomic.Pointer[Source]
}

func newNodeResource(o Options) *nodeResource {
	id := strconv.Itoa(int(o.NodeID))
	// Later options take precedence.
	r, err := resource.New(context.Background(),
		resource.WithAttributes(attribute.String("service.name", "troupe"),
			attribute.String("service.version", o.Version), attribute.String("service.instance.id", id)),
		resource.WithTelemetrySDK(), resource.WithHost(), resource.WithFromEnv(),
		resource.WithAttributes(attribute.String("troupe.node.id", id)))
	if err != nil {
		otel.Handle(err) // r contains the valid attributes.
	}
	return &nodeResource{initial: r}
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
	n.joined.CompareAndSwap(nil, resource.NewWithAttributes(n.initial.SchemaURL(),
		append(n.initial.Attributes(), attribute.String("troupe.cluster.id", id))...))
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
		wrapped[i] = resourceSpan{s, e.resource.current()}
	}
	return e.SpanExporter.ExportSpans(ctx, wrapped)
}

type resourceSpan struct {
	sdk.ReadOnlySpan
	resource *resource.Resource
}

// Resource implements sdk.ReadOnlySpan.
func (s resourceSpan) Resource() *resource.Resource { return s.resource }
