package telemetry

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// deliverer gives spans to the SDK on a goroutine of its own: an actor's turn only puts them into a
// channel, and if that is full they are counted and lost. The SDK has that goroutine wait while it
// can take no more, so that nothing is lost that is not counted.
type deliverer struct {
	queue    chan tracing.Span
	done     chan struct{}
	provider *sdk.TracerProvider
	tracer   trace.Tracer
	over     context.Context // nothing is waited for any more after it
	giveUp   context.CancelFunc

	recorded, dropped atomic.Uint64
}

const spansQueued = 8192

func newDeliverer(e sdk.SpanExporter, r *resource.Resource) *deliverer {
	d := &deliverer{queue: make(chan tracing.Span, spansQueued), done: make(chan struct{})}
	d.over, d.giveUp = context.WithCancel(context.Background())
	d.provider = sdk.NewTracerProvider(sdk.WithBatcher(counting{e, d}, sdk.WithBatchTimeout(time.Second), sdk.WithBlocking()), sdk.WithResource(r), sdk.WithSampler(sdk.AlwaysSample()), sdk.WithIDGenerator(given{}))
	d.tracer = d.provider.Tracer("troupe")
	go d.run()
	return d
}

// record takes a span. It never blocks.
func (d *deliverer) record(s tracing.Span) {
	select {
	case d.queue <- s:
		d.recorded.Add(1)
	default:
		d.dropped.Add(1)
	}
}

func (d *deliverer) run() {
	defer close(d.done)
	for {
		select {
		case s := <-d.queue:
			if s.Name == "" { // the last, see shutdown
				return
			}
			d.deliver(&s)
		case <-d.over.Done():
			return
		}
	}
}

// counting is an exporter that counts what it does not deliver. What a collector takes in part
// counts as lost.
type counting struct {
	sdk.SpanExporter
	d *deliverer
}

// ExportSpans implements sdk.SpanExporter.
func (c counting) ExportSpans(ctx context.Context, all []sdk.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.d.over, cancel)()
	err := c.SpanExporter.ExportSpans(ctx, all)
	if err != nil {
		c.d.dropped.Add(uint64(len(all)))
	}
	return err
}

// deliver makes the SDK's span of one of ours. What is sampled was decided before, and the ids were
// drawn when their children needed them.
func (d *deliverer) deliver(s *tracing.Span) {
	ctx := context.WithValue(context.Background(), givenKey{}, s)
	if s.Parent != (tracing.SpanID{}) {
		ctx = trace.ContextWithRemoteSpanContext(ctx, trace.NewSpanContext(trace.SpanContextConfig{
			TraceID: trace.TraceID(s.Trace), SpanID: trace.SpanID(s.Parent), TraceFlags: trace.FlagsSampled, Remote: true,
		}))
	}
	kind := trace.SpanKindInternal
	if s.Kind == tracing.Server {
		kind = trace.SpanKindServer
	}
	_, span := d.tracer.Start(ctx, s.Name, trace.WithTimestamp(s.Begin.Time()), trace.WithSpanKind(kind), trace.WithAttributes(attributesOf(s)...))
	if s.Error != "" {
		span.SetStatus(codes.Error, s.Error)
	}
	span.End(trace.WithTimestamp(s.End.Time()))
}

// attributesOf says where a span was, by OpenTelemetry's conventions where they have a word for it.
func attributesOf(s *tracing.Span) []attribute.KeyValue {
	p := &s.Location
	all := []attribute.KeyValue{attribute.String("messaging.system", "kafka"), attribute.Int64("troupe.shard", int64(p.RaftGroup))}
	if p.Topic != "" {
		all = append(all, attribute.String("messaging.destination.name", p.Topic),
			attribute.String("messaging.destination.partition.id", strconv.Itoa(int(p.Partition))))
	}
	if s.Kind == tracing.Server {
		all = append(all, attribute.String("messaging.operation.name", s.Name))
	}
	if p.Offset >= 0 {
		all = append(all, attribute.Int64("messaging.kafka.offset", p.Offset))
	}
	if p.Index > 0 {
		all = append(all, attribute.Int64("troupe.index", int64(p.Index)), attribute.Int64("troupe.term", int64(p.Term)))
	}
	if p.Replica > 0 {
		all = append(all, attribute.Int64("troupe.replica", int64(p.Replica)))
	}
	if s.Delivery != nil {
		all = append(all, attributesOfDelivery(s)...)
	}
	return all
}

// attributesOfDelivery says whose the records of a share group are.
func attributesOfDelivery(s *tracing.Span) []attribute.KeyValue {
	d, kind := s.Delivery, "settle"
	if s.Name == "acquire" {
		kind = "receive"
	}
	return []attribute.KeyValue{
		attribute.String("messaging.operation.type", kind), attribute.String("messaging.consumer.group.name", d.Group),
		attribute.Int64("messaging.batch.message_count", d.Records), attribute.Int64("troupe.offset.last", d.Last),
		attribute.String("troupe.member", d.Member), attribute.Int64("troupe.delivery.count", int64(d.Count)),
	}
}

// shutdown delivers what is left, for as long as ctx lasts. After that it gives up, which frees
// whoever waits for the collector.
func (d *deliverer) shutdown(ctx context.Context) error {
	defer d.giveUp()
	select {
	case d.queue <- tracing.Span{}:
		select {
		case <-d.done:
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	return d.provider.Shutdown(ctx)
}

// given is the SDK's source of ids: those that the span has already.
type given struct{}

type givenKey struct{}

// NewIDs implements sdk.IDGenerator.
func (given) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	s := ctx.Value(givenKey{}).(*tracing.Span)
	return trace.TraceID(s.Trace), trace.SpanID(s.Span)
}

// NewSpanID implements sdk.IDGenerator.
func (given) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	return trace.SpanID(ctx.Value(givenKey{}).(*tracing.Span).Span)
}

// spanExporter makes the exporter of traces.
func (t *Telemetry) spanExporter() (sdk.SpanExporter, error) {
	var client otlptrace.Client
	if t.options.Protocol == "http" {
		client = otlptracehttp.NewClient(otlptracehttp.WithEndpointURL(t.options.Endpoint + "/v1/traces"))
	} else {
		client = otlptracegrpc.NewClient(otlptracegrpc.WithEndpointURL(t.options.Endpoint))
	}
	e, err := otlptrace.New(context.Background(), client)
	if err != nil {
		return nil, fmt.Errorf("prepare to send traces to %s: %w", configdef.Shown("otlp.endpoint", t.options.Endpoint), err)
	}
	return e, nil
}

// traceFamilies count the spans of this node; t may have none.
func traceFamilies(d *deliverer) []family {
	of := func(read func(*deliverer) uint64) func(*reading, *points) {
		return number(func(*node.Observation) uint64 {
			if d == nil {
				return 0
			}
			return read(d)
		})
	}
	return []family{
		{"troupe_spans_total", counter, "{span}", nil, "Spans of sampled batches and fetches recorded.", of(func(d *deliverer) uint64 { return d.recorded.Load() })},
		{"troupe_spans_dropped_total", counter, "{span}", nil, "Spans lost because the collector did not take them, or not fast enough.", of(func(d *deliverer) uint64 { return d.dropped.Load() })},
	}
}
