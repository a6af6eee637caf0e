// Package otlp provides an OpenTelemetry receiver for tests. It stores exported spans and metric
// names and assembles spans into trace trees.
package otlp

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	logscol "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	metricscol "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	tracecol "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	"google.golang.org/grpc"
)

// Span is a received span.
type Span struct {
	Trace, ID, Parent string // hexadecimal; Parent is empty for a root span
	Name              string
	Node              string // ID of the exporting node
	Begin, End        time.Time
	Attributes        map[string]string
	StatusMessage     string
	Links             []string // IDs of the linked traces
}

// Receiver is an OTLP gRPC server for traces, metrics and logs.
type Receiver struct {
	metricscol.UnimplementedMetricsServiceServer
	tracecol.UnimplementedTraceServiceServer
	address string

	mu          sync.Mutex
	spans       []Span
	metrics     map[string]map[string]bool // name → nodes
	clients     []ClientMetric
	logClusters map[string]string // node → cluster ID of its latest log records
}

// ClientMetric is a client metric forwarded by a node.
type ClientMetric struct {
	Name     string
	Resource map[string]string // the attributes of its resource
}

// Listen starts a receiver and stops it at test cleanup.
func Listen(t testing.TB) *Receiver {
	t.Helper()

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("start the OTLP receiver: %v", err)
	}

	r := &Receiver{address: l.Addr().String(), metrics: make(map[string]map[string]bool)}
	s := grpc.NewServer()
	tracecol.RegisterTraceServiceServer(s, r)
	metricscol.RegisterMetricsServiceServer(s, metricsService{r: r})
	r.logClusters = make(map[string]string)
	logscol.RegisterLogsServiceServer(s, logsService{r: r})

	go s.Serve(l)
	t.Cleanup(s.Stop)
	return r
}

// URL returns the OTLP endpoint.
func (r *Receiver) URL() string { return "http://" + r.address }

// Export implements the trace service.
func (r *Receiver) Export(
	_ context.Context, request *tracecol.ExportTraceServiceRequest,
) (*tracecol.ExportTraceServiceResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, from := range request.ResourceSpans {
		node := attributes(from.GetResource().GetAttributes())["troupe.node.id"]
		for _, scope := range from.ScopeSpans {
			for _, s := range scope.Spans {
				var links []string
				for _, l := range s.Links {
					links = append(links, hex.EncodeToString(l.TraceId))
				}
				r.spans = append(r.spans, Span{
					Trace:         hex.EncodeToString(s.TraceId),
					ID:            hex.EncodeToString(s.SpanId),
					Parent:        hex.EncodeToString(s.ParentSpanId),
					Name:          s.Name,
					Node:          node,
					Begin:         time.Unix(0, int64(s.StartTimeUnixNano)),
					End:           time.Unix(0, int64(s.EndTimeUnixNano)),
					Attributes:    attributes(s.Attributes),
					StatusMessage: s.GetStatus().GetMessage(),
					Links:         links,
				})
			}
		}
	}
	return &tracecol.ExportTraceServiceResponse{}, nil
}

type logsService struct {
	logscol.UnimplementedLogsServiceServer
	r *Receiver
}

// Export implements the logs service.
func (l logsService) Export(
	_ context.Context, request *logscol.ExportLogsServiceRequest,
) (*logscol.ExportLogsServiceResponse, error) {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()

	for _, from := range request.ResourceLogs {
		resource := attributes(from.GetResource().GetAttributes())
		if clusterID := resource["troupe.cluster.id"]; clusterID != "" {
			l.r.logClusters[resource["troupe.node.id"]] = clusterID
		}
	}
	return &logscol.ExportLogsServiceResponse{}, nil
}

// NodesLogging returns the number of nodes that have exported a log record with a cluster ID.
func (r *Receiver) NodesLogging() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.logClusters)
}

// metricsService is a separate type because all OTLP services have an Export method.
type metricsService struct {
	metricscol.UnimplementedMetricsServiceServer
	r *Receiver
}

// Export implements the metrics service.
func (m metricsService) Export(
	_ context.Context, request *metricscol.ExportMetricsServiceRequest,
) (*metricscol.ExportMetricsServiceResponse, error) {
	m.r.mu.Lock()
	defer m.r.mu.Unlock()

	for _, from := range request.ResourceMetrics {
		resource := attributes(from.GetResource().GetAttributes())
		node := resource["troupe.node.id"]
		for _, scope := range from.ScopeMetrics {
			for _, metric := range scope.Metrics {
				if resource["client_instance_id"] != "" {
					m.r.clients = append(m.r.clients, ClientMetric{Name: metric.Name, Resource: resource})
					continue
				}

				if m.r.metrics[metric.Name] == nil {
					m.r.metrics[metric.Name] = make(map[string]bool)
				}
				m.r.metrics[metric.Name][node] = true
			}
		}
	}
	return &metricscol.ExportMetricsServiceResponse{}, nil
}

func attributes(all []*common.KeyValue) map[string]string {
	m := make(map[string]string, len(all))
	for _, a := range all {
		switch v := a.Value.GetValue().(type) {
		case *common.AnyValue_StringValue:
			m[a.Key] = v.StringValue
		case *common.AnyValue_IntValue:
			m[a.Key] = fmt.Sprint(v.IntValue)
		}
	}
	return m
}

// NodesReporting returns the number of nodes that exported the named metric.
func (r *Receiver) NodesReporting(name string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.metrics[name])
}

// ClientMetrics returns the received client metrics.
func (r *Receiver) ClientMetrics() []ClientMetric {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.clients)
}

// TraceCount returns the number of distinct traces received.
func (r *Receiver) TraceCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()

	ids := make(map[string]bool)
	for _, s := range r.spans {
		ids[s.Trace] = true
	}
	return len(ids)
}

// Trace returns the received spans with the given trace ID.
func (r *Receiver) Trace(id string) Trace {
	r.mu.Lock()
	defer r.mu.Unlock()

	var all Trace
	for _, s := range r.spans {
		if s.Trace == id {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b Span) int { return a.Begin.Compare(b.Begin) })
	return all
}

// Linked returns the spans of all traces that link to the given trace.
func (r *Receiver) Linked(id string) (all Trace) {
	r.mu.Lock()
	spans := slices.Clone(r.spans)
	r.mu.Unlock()

	for _, s := range spans {
		if slices.Contains(s.Links, id) {
			all = append(all, r.Trace(s.Trace)...)
		}
	}
	return all
}

// Trace contains the spans of one trace, sorted by start time.
type Trace []Span

// Named returns the spans with the given name.
func (t Trace) Named(name string) (all []Span) {
	for _, s := range t {
		if s.Name == name {
			all = append(all, s)
		}
	}
	return all
}

// Find returns the span with the given ID, or the zero Span.
func (t Trace) Find(id string) Span {
	for _, s := range t {
		if s.ID == id {
			return s
		}
	}
	return Span{}
}

// Nodes returns the sorted IDs of the nodes that exported spans.
func (t Trace) Nodes() (nodes []string) {
	for _, s := range t {
		if !slices.Contains(nodes, s.Node) {
			nodes = append(nodes, s.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// CoveredFraction returns the fraction of parent's duration that its descendants cover.
func (t Trace) CoveredFraction(parent Span) float64 {
	descendants := map[string]bool{parent.ID: true}
	for range t { // the span count bounds the tree depth
		for _, s := range t {
			descendants[s.ID] = descendants[s.ID] || descendants[s.Parent]
		}
	}

	var covered time.Duration
	at := parent.Begin    // the time before which all coverage is counted
	for _, s := range t { // sorted by start time
		isDescendant := s.ID != parent.ID && descendants[s.ID]
		overlapsRemainder := s.End.After(at) && s.Begin.Before(parent.End)
		if !isDescendant || !overlapsRemainder {
			continue
		}

		begin, end := s.Begin, s.End
		if begin.Before(at) {
			begin = at
		}
		if end.After(parent.End) {
			end = parent.End
		}

		covered += end.Sub(begin)
		at = end
	}
	return float64(covered) / float64(parent.End.Sub(parent.Begin))
}

// Print writes the span tree with times relative to the start of the trace.
func (t Trace) Print(w io.Writer) {
	if len(t) == 0 {
		return
	}

	known := map[string]bool{}
	for _, s := range t {
		known[s.ID] = true
	}

	for _, s := range t {
		if !known[s.Parent] {
			t.print(w, s, 0)
		}
	}
}

func (t Trace) print(w io.Writer, s Span, depth int) {
	attrs := ""
	for _, name := range []string{
		"messaging.destination.name", "troupe.raft_group", "troupe.term", "troupe.index", "messaging.kafka.offset",
	} {
		if v, ok := s.Attributes[name]; ok {
			attrs += fmt.Sprintf(" %s=%s", name[strings.LastIndex(name, ".")+1:], v)
		}
	}

	node := "client"
	if s.Node != "" {
		node = "node " + s.Node
	}

	start := s.Begin.Sub(t[0].Begin)
	duration := s.End.Sub(s.Begin)
	indent := strings.Repeat("  ", depth)
	fmt.Fprintf(w, "%8.3f ms %8.3f ms  %-7s %s%s%s\n", ms(start), ms(duration), node, indent, s.Name, attrs)

	for _, child := range t {
		if child.Parent == s.ID {
			t.print(w, child, depth+1)
		}
	}
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
