package forward

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// The exporters of OpenTelemetry take its own metrics only, not those that somebody else has
// encoded. So these are sent from here, with the headers and certificates that the exporters find
// in the environment.

// environment returns one of OpenTelemetry's variables for metrics, or else for everything.
func environment(name string) string {
	return cmp.Or(strings.TrimSpace(os.Getenv("OTEL_EXPORTER_OTLP_METRICS_"+name)), strings.TrimSpace(os.Getenv("OTEL_EXPORTER_OTLP_"+name)))
}

// headers are those that the receiver wants: name=value, with commas between them.
func headers() map[string]string {
	all := make(map[string]string)
	for pair := range strings.SplitSeq(environment("HEADERS"), ",") {
		name, value, ok := strings.Cut(pair, "=")
		value, err := url.PathUnescape(value)
		if name = strings.TrimSpace(name); ok && name != "" && err == nil {
			all[name] = strings.TrimSpace(value)
		}
	}
	return all
}

// certificates are how the receiver is recognised, and this node to it.
func certificates() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if file := environment("CERTIFICATE"); file != "" {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s holds no certificates", file)
		}
	}
	if cert, key := environment("CLIENT_CERTIFICATE"), environment("CLIENT_KEY"); cert != "" && key != "" {
		own, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, err
		}
		c.Certificates = []tls.Certificate{own}
	}
	return c, nil
}

// receiver is where encoded metrics are sent to.
type receiver struct {
	// send reports with an error whether it is worth to try again.
	send  func(context.Context, []byte) (again bool, err error)
	close func() error
}

func newReceiver(o Options) (*receiver, error) {
	to, err := url.Parse(o.Endpoint)
	if err != nil {
		return nil, err
	}
	to.User = nil // as the exporters do
	secured, err := certificates()
	if err != nil {
		return nil, err
	}
	if o.Protocol == "http" {
		return overHTTP(to, secured), nil
	}
	return overGRPC(to, secured)
}

func overHTTP(to *url.URL, secured *tls.Config) *receiver {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.TLSClientConfig = secured
	client, at, more := &http.Client{Transport: transport}, to.JoinPath("v1", "metrics").String(), headers()
	send := func(ctx context.Context, body []byte) (bool, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, at, bytes.NewReader(body))
		if err != nil {
			return false, err
		}
		for name, value := range more {
			r.Header.Set(name, value)
		}
		r.Header.Set("Content-Type", "application/x-protobuf")
		answer, err := client.Do(r)
		if err != nil {
			return true, err
		}
		defer answer.Body.Close()
		_, _ = io.CopyN(io.Discard, answer.Body, 64<<10) // so that the connection can be used again
		if answer.StatusCode/100 == 2 {
			return false, nil
		}
		return slices.Contains(later, answer.StatusCode), fmt.Errorf("the receiver answered %s", answer.Status)
	}
	return &receiver{send, func() error { transport.CloseIdleConnections(); return nil }}
}

// What a receiver says that may take metrics later.
var (
	later     = []int{http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	laterGRPC = []codes.Code{codes.Unavailable, codes.Aborted, codes.ResourceExhausted}
)

// export is what receivers are asked by gRPC.
const export = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export"

func overGRPC(to *url.URL, secured *tls.Config) (*receiver, error) {
	by := credentials.NewTLS(secured)
	if to.Scheme == "http" {
		by = insecure.NewCredentials()
	}
	conn, err := grpc.NewClient(to.Host, grpc.WithTransportCredentials(by), grpc.WithDefaultCallOptions(grpc.ForceCodec(encodedAlready{})))
	if err != nil {
		return nil, err
	}
	more := metadata.New(headers())
	send := func(ctx context.Context, body []byte) (bool, error) {
		err := conn.Invoke(metadata.NewOutgoingContext(ctx, more), export, body, nil)
		return slices.Contains(laterGRPC, status.Code(err)), err
	}
	return &receiver{send, conn.Close}, nil
}

// encodedAlready is the codec of messages that are bytes; what is answered does not matter.
type encodedAlready struct{}

// Marshal implements encoding.Codec.
func (encodedAlready) Marshal(v any) ([]byte, error) { return v.([]byte), nil }

// Unmarshal implements encoding.Codec.
func (encodedAlready) Unmarshal([]byte, any) error { return nil }

// Name implements encoding.Codec.
func (encodedAlready) Name() string { return "proto" }
