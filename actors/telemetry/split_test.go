package telemetry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	logspb "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	metricspb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	tracepb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/telemetry/forward"
	"github.com/troupe-mq/troupe/actors/telemetry/otlp"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// countingCollector counts the items that it receives. Like a Collector with a Kafka exporter, it
// drops a request that is too large.
type countingCollector struct {
	t      *testing.T
	mu     sync.Mutex
	counts map[string]int // by metric name, span name or log message
}

// startCountingCollector serves OTLP over gRPC and HTTP at one URL.
func startCountingCollector(t *testing.T) (c *countingCollector, url string) {
	c = &countingCollector{t: t, counts: make(map[string]int)}
	newRequest := func(path string) proto.Message {
		switch {
		case strings.Contains(path, "metrics"):
			return &metricspb.ExportMetricsServiceRequest{}
		case strings.Contains(path, "trace"):
			return &tracepb.ExportTraceServiceRequest{}
		}
		return &logspb.ExportLogsServiceRequest{}
	}

	grpcServer := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		request := newRequest(method)
		if err := stream.RecvMsg(request); err != nil {
			return err
		}
		c.receive(request)
		return stream.SendMsg(&logspb.ExportLogsServiceResponse{}) // All empty responses have the same encoding.
	}))

	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			grpcServer.ServeHTTP(w, r)
			return
		}
		request := newRequest(r.URL.Path)
		body, err := io.ReadAll(r.Body)
		if err = errors.Join(err, proto.Unmarshal(body, request)); err != nil {
			t.Error(err)
		}
		c.receive(request)
	}))
	server.Config.Protocols = &http.Protocols{}
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return c, server.URL
}

func (c *countingCollector) receive(request proto.Message) {
	if size := proto.Size(request); size > forward.MaxExportBytes {
		c.t.Errorf("%T has %d bytes, want at most %d", request, size, forward.MaxExportBytes)
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	switch r := request.(type) {
	case *metricspb.ExportMetricsServiceRequest:
		for _, m := range r.GetResourceMetrics()[0].GetScopeMetrics()[0].GetMetrics() {
			c.counts[m.GetName()] += len(m.GetGauge().GetDataPoints()) + len(m.GetSum().GetDataPoints()) +
				len(m.GetHistogram().GetDataPoints())
		}
	case *tracepb.ExportTraceServiceRequest:
		for _, s := range r.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans() {
			c.counts[s.GetName()]++
		}
	case *logspb.ExportLogsServiceRequest:
		for _, resource := range r.GetResourceLogs() {
			for _, record := range resource.GetScopeLogs()[0].GetLogRecords() {
				c.counts[record.GetBody().GetStringValue()]++
			}
		}
	}
}

func TestExportsFitCollectorLimits(t *testing.T) {
	longtest.Require(t)

	// Each replica has its own topic, whose name has the maximum length.
	const replicas, spans, records = 5000, 300, 100
	observation := newObservation(replicas)
	for i := range observation.Replicas {
		observation.Replicas[i].Topic = fmt.Sprintf("%0249d", i)
	}
	observation.Server = observationAfterAllErrors().Server
	for i := range 2000 { // enough histograms for several requests
		rpc := transport.RPCStats{Kind: fmt.Sprint("rpc-", i)}
		observation.Peers[0].RPCs = append(observation.Peers[0].RPCs, rpc)
	}

	long := strings.Repeat("x", 100_000)
	span := tracing.Span{
		Name: "acquire", Context: tracing.NewRoot(), Error: long,
		Links:    slices.Repeat([]tracing.Context{tracing.NewRoot()}, tracing.MaxLinks),
		Delivery: &tracing.Delivery{Group: long, Member: "\xff"},
	}

	for _, protocol := range []string{"grpc", "http"} {
		t.Run(protocol, func(t *testing.T) {
			setOTelEnv(t, "EXPORTER_OTLP_TIMEOUT=600000 BSP_EXPORT_TIMEOUT=600000 BLRP_EXPORT_TIMEOUT=600000 "+
				"METRIC_EXPORT_TIMEOUT=600000 RESOURCE_ATTRIBUTES=note="+long)
			collector, url := startCountingCollector(t)
			o := Options{
				NodeID: 1, Partitions: Auto, Endpoint: url, Protocol: protocol, PushInterval: time.Hour,
				Exporters: otlp.Exporters{}, Logger: slog.New(slog.DiscardHandler),
			}
			logs, logsErr := NewLogExporter(o)
			tel, err := New(o)
			if err = errors.Join(logsErr, err); err != nil {
				t.Fatal(err)
			}
			tel.SetSource(staticSource{observation})

			for range spans {
				tel.Tracer().Record(span)
			}
			//nolint:sloglint // DiscardHandler would disable all levels
			log := slog.New(logs.Wrap(slog.NewTextHandler(io.Discard, nil)))
			for range records {
				log.Info("large", "text", long[:10_000], slog.Group("group", "text", long[:10_000]))
			}
			if err := errors.Join(tel.Shutdown(t.Context()), logs.queue.Shutdown(t.Context())); err != nil {
				t.Fatal(err)
			}

			want := map[string]int{"acquire": spans, "large": records}
			data := newScrapeData(observation, Auto)
			data.pushInterval = time.Hour
			for _, f := range tel.producer.families {
				points := data.collectPoints(&f)
				want[f.name] = len(points.values) + len(points.histograms)
			}
			if n := want["troupe.produce.bytes"]; n < replicas {
				t.Errorf("got throughput series for %d topics, want %d", n, replicas)
			}
			for name, n := range want {
				if got := collector.counts[name]; got != n {
					t.Errorf("%s: the collector received %d items, want %d", name, got, n)
				}
			}
		})
	}
}

func TestExportContinuesAfterRejectedPart(t *testing.T) {
	var exported []int
	size := func(int) int { return forward.MaxExportBytes }
	err := exportParts(newNodeResource(Options{}).current(), []int{1, 2, 3}, size, func(part []int) error {
		if exported = append(exported, part...); len(exported) == 1 {
			return context.DeadlineExceeded
		}
		return nil
	})
	if !errors.Is(err, context.DeadlineExceeded) || !slices.Equal(exported, []int{1, 2, 3}) {
		t.Errorf("exported %v with error %v, want all items and the error of the first part", exported, err)
	}
}
