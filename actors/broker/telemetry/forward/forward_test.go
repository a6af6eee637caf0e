package forward

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	metrics "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
)

// arrival is what a receiver got.
type arrival struct {
	header  string
	metrics *metrics.MetricsData
}

type service struct {
	collector.UnimplementedMetricsServiceServer
	came chan arrival
}

func (s service) Export(ctx context.Context, r *collector.ExportMetricsServiceRequest) (*collector.ExportMetricsServiceResponse, error) {
	in, _ := metadata.FromIncomingContext(ctx)
	s.came <- arrival{in.Get("key")[0], &metrics.MetricsData{ResourceMetrics: r.ResourceMetrics}}
	return &collector.ExportMetricsServiceResponse{}, nil
}

// listen starts a receiver of each kind.
func listen(t *testing.T) (came chan arrival, endpoints map[string]string) {
	t.Helper()
	came = make(chan arrival, 10)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := grpc.NewServer()
	collector.RegisterMetricsServiceServer(g, service{came: came})
	go g.Serve(l)
	t.Cleanup(g.Stop)
	h := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got := arrival{r.Header.Get("key"), &metrics.MetricsData{}}
		if err := proto.Unmarshal(body, got.metrics); err != nil || r.URL.Path != "/v1/metrics" || r.Header.Get("Content-Type") != "application/x-protobuf" {
			t.Errorf("%s: %v", r.URL, err)
		}
		came <- got
	}))
	t.Cleanup(h.Close)
	return came, map[string]string{"grpc": "http://" + l.Addr().String(), "http": h.URL}
}

func ended(t *testing.T, f *Forwarder) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := f.Shutdown(ctx); err != nil {
		t.Error(err)
	}
}

func TestMetricsAreHandedOn(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "key=of%20all")
	came, endpoints := listen(t)
	for protocol, endpoint := range endpoints {
		f, err := New(Options{Endpoint: endpoint, Protocol: protocol, Node: 7, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Take(&clientmetrics.Client{ID: "shop"}, javas(t, "a", "b")); err != nil {
			t.Error(err)
		}
		select {
		case got := <-came:
			if of := said(got.metrics.ResourceMetrics[0]); got.header != "of all" || of["client_id"] != "shop" || of["troupe.node.id"] != "7" {
				t.Errorf("%s: %+v", protocol, got)
			}
		case <-time.After(time.Minute):
			t.Errorf("%s: nothing comes within a minute", protocol)
		}
		ended(t, f)
	}
}

// A receiver that is dead costs nobody anything: what there is no room for is lost, and counted.
func TestADeadReceiverHoldsNobodyUp(t *testing.T) {
	called := atomic.Int64{}
	f := start(&receiver{
		send: func(ctx context.Context, b []byte) (bool, error) {
			called.Add(1)
			<-ctx.Done()
			return true, errors.New("dead")
		},
		close: func() error { return nil },
	}, Options{Logger: slog.New(slog.DiscardHandler)})
	large := javas(t, string(make([]byte, 512<<10))) // it is there twice
	for range 30 {
		if err := f.Take(&clientmetrics.Client{}, large); err != nil {
			t.Fatal(err)
		}
	}
	if dropped, _ := f.Lost(); dropped < 30-18 || dropped > 30-15 {
		t.Errorf("%d are dropped", dropped)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := f.Shutdown(ctx); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if dropped, failed := f.Lost(); dropped+failed != 30 || called.Load() == 0 {
		t.Errorf("%d are dropped, %d have failed, %d calls", dropped, failed, called.Load())
	}
}

// A receiver that is away for a moment gets all.
func TestAReceiverThatComesBackGetsAll(t *testing.T) {
	calls, got := 0, make(chan []byte, 1)
	f := start(&receiver{
		send: func(_ context.Context, b []byte) (bool, error) {
			if calls++; calls == 1 {
				return true, errors.New("away")
			}
			got <- b
			return false, nil
		},
		close: func() error { return nil },
	}, Options{Logger: slog.New(slog.DiscardHandler)})
	if err := f.Take(&clientmetrics.Client{}, javas(t, "a")); err != nil {
		t.Fatal(err)
	}
	select {
	case <-got:
	case <-time.After(time.Minute):
		t.Error("nothing comes within a minute")
	}
	ended(t, f)
	if dropped, failed := f.Lost(); dropped+failed != 0 {
		t.Errorf("%d are dropped, %d have failed", dropped, failed)
	}
}
