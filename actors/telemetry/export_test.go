package telemetry

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	sdklog "go.opentelemetry.io/otel/sdk/log"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/telemetry/otlp"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestEnvironmentEnablesAllSignals(t *testing.T) {
	var mu sync.Mutex
	received := map[string]string{} // by path; protobuf encodes strings verbatim
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		received[r.URL.Path] += r.Header.Get("key") + string(body)
	}))
	defer collector.Close()
	setOTelEnv(t, "SERVICE_NAME=my-service RESOURCE_ATTRIBUTES=zone=my-zone EXPORTER_OTLP_HEADERS=key=my-header "+
		"EXPORTER_OTLP_ENDPOINT="+collector.URL)
	o := Options{NodeID: 1, UseEnvironment: true}
	_, err := New(o)
	if !errors.Is(err, errNoExporters) {
		t.Fatalf("got %v without exporters, want %v", err, errNoExporters)
	}
	o.Exporters = otlp.Exporters{}
	if o.Logs, err = NewLogExporter(o); err != nil {
		t.Fatal(err)
	}
	//nolint:sloglint // DiscardHandler would disable all levels
	o.Logger = slog.New(o.Logs.Wrap(slog.NewTextHandler(io.Discard, nil))).With("client_id", "\xff")
	tel, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	observation := newObservation(1)
	observation.ClusterID = "my-cluster"
	tel.SetSource(staticSource{observation})
	span := tracing.Context{Trace: tracing.TraceID([]byte("0123456789abcdef")), Span: tracing.SpanID{1}}
	tel.Tracer().Record(tracing.Span{Name: "produce", Context: span})
	o.Logger.InfoContext(tracing.ContextWith(t.Context(), span), "slow request", "took", 1500*time.Millisecond)
	o.Logger.Warn("node lost", "event", "node.lost")
	o.Logger.Debug("not exported")
	o.Logger.WarnContext(WithoutLogExport(t.Context()), "not exported")
	if err := errors.Join(tel.Shutdown(t.Context()), o.Logs.queue.Shutdown(t.Context())); err != nil {
		t.Fatal(err)
	}

	mu.Lock()
	defer mu.Unlock()
	for path, contents := range map[string][]string{
		"/v1/metrics": {"troupe.request.duration", "troupe.otlp.sample_lifetime", "process.cpu.time", "go.memory.used"},
		"/v1/traces":  {"produce"},
		"/v1/logs":    {"exporting telemetry over OTLP", "slow request", "1.5s", "0123456789abcdef", "troupe.node.lost"},
	} {
		for _, want := range append(contents, "my-service", "my-zone", "my-header", "troupe.cluster.id", "my-cluster/1") {
			if !strings.Contains(received[path], want) {
				t.Errorf("%s did not receive %q", path, want)
			}
		}
	}
	if strings.Contains(received["/v1/logs"], "not exported") {
		t.Error("exported a debug record or a local record")
	}
}

func TestInstanceIDIsUniqueAcrossClusters(t *testing.T) {
	instanceIn := func(cluster string) string {
		observation := newObservation(0)
		observation.ClusterID = cluster
		r := newNodeResource(Options{NodeID: 1})
		r.source.Store(new(Source(staticSource{observation})))
		id, _ := r.current().Set().Value(instanceIDKey)
		return id.AsString()
	}

	for cluster, want := range map[string]string{"a": "a/1", "b": "b/1", "": temporaryInstancePrefix() + "/1"} {
		if got := instanceIn(cluster); got != want {
			t.Errorf("cluster %q: got %q, want %q", cluster, got, want)
		}
	}
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "service.instance.id=custom")
	if got := instanceIn("a"); got != "custom" {
		t.Errorf("got %q, want the ID from the environment", got)
	}
}

func TestScrapeHasNewestExemplarPerBucket(t *testing.T) {
	newer := tracing.Context{Trace: tracing.TraceID{1}, Span: tracing.SpanID{2}}
	o := newObservation(0)
	o.Server.Requests[0].Exemplars = []server.Exemplar{
		{Request: newer, Latency: 2e6, At: 2},
		{Request: tracing.NewRoot(), Latency: 2.4e6, At: 1},
	}
	tel, err := New(Options{NodeID: 1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tel.Shutdown(context.Background()) })
	tel.SetSource(staticSource{o})

	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/metrics", nil)
	r.Header.Set("Accept", "application/openmetrics-text")
	tel.MetricsHandler().ServeHTTP(w, r)
	got := regexp.MustCompile(`le="(.*)"\} \d+ # .*trace_id="(\w+)".*\} (\S+)`).FindAllStringSubmatch(w.Body.String(), -1)
	if want := []string{"0.0025", newer.Trace.String(), "0.002"}; len(got) != 1 || !slices.Equal(got[0][1:], want) {
		t.Errorf("got exemplars %q, want one with bound, trace and value %q", got, want)
	}
}

// Queries would otherwise discard valid samples between infrequent scrapes.
func TestSampleLifetimeIsNotScraped(t *testing.T) {
	if f, _, _ := scrapeMetrics(t, Auto, newObservation(0)); f["troupe_otlp_sample_lifetime_seconds"] != nil {
		t.Error("a scrape contains the lifetime of pushed samples")
	}
}

// stalledLogExporter blocks every export until release is closed.
type stalledLogExporter struct{ release <-chan struct{} }

func (e stalledLogExporter) Export(context.Context, []sdklog.Record) error {
	<-e.release
	return nil
}
func (stalledLogExporter) ForceFlush(context.Context) error { return nil }
func (stalledLogExporter) Shutdown(context.Context) error   { return nil }

func TestLogExportDoesNotWaitForCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := sdklog.NewBatchProcessor(stalledLogExporter{t.Context().Done()}, sdklog.WithMaxQueueSize(4))
		logs := &LogExporter{newNodeResource(Options{}), queue}
		done := make(chan struct{})
		go func() {
			defer close(done)
			//nolint:sloglint // DiscardHandler would disable all levels
			log := slog.New(logs.Wrap(slog.NewTextHandler(io.Discard, nil)))
			for range 100 {
				log.Info("event")
			}
			logs.Flush()
			logs.Close()
		}()
		select {
		case <-done:
		case <-time.After(time.Minute):
			t.Fatal("a stalled collector blocked logging or shutdown")
		}
	})
}

func TestExportableAttr(t *testing.T) {
	long := strings.Repeat("x", maxLogValueBytes)
	for _, c := range []struct{ in, want any }{
		{metadata.NodeID(3), 3},
		{errors.New("bad \xff"), "bad \uFFFD"},
		{[]string{"a", "\xff"}, "[a \uFFFD]"},
		{long + "y", long + "..."},
		{slog.GroupValue(slog.Duration("d", time.Second)), slog.GroupValue(slog.String("d", "1s"))},
	} {
		if got := exportableAttr(slog.Any("key", c.in)); !got.Equal(slog.Any("key", c.want)) {
			t.Errorf("got %v, want %v", got.Value, c.want)
		}
	}
}
