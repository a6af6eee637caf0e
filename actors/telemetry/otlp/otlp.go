package otlp

import (
	"context"

	"go.opentelemetry.io/otel/exporters/otlp/otlplog/otlploggrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlplog/otlploghttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/log"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/trace"
)

// Exporters implements telemetry.Exporters for gRPC and HTTP.
type Exporters struct{}

// Metrics creates a metric exporter.
func (Exporters) Metrics(url, protocol string) (metric.Exporter, error) {
	if protocol == "http" {
		return otlpmetrichttp.New(context.Background(), otlpmetrichttp.WithEndpointURL(url))
	}
	return otlpmetricgrpc.New(context.Background(), otlpmetricgrpc.WithEndpointURL(url))
}

// Traces creates a span exporter.
func (Exporters) Traces(url, protocol string) (trace.SpanExporter, error) {
	if protocol == "http" {
		return otlptracehttp.New(context.Background(), otlptracehttp.WithEndpointURL(url))
	}
	return otlptracegrpc.New(context.Background(), otlptracegrpc.WithEndpointURL(url))
}

// Logs creates a log exporter.
func (Exporters) Logs(url, protocol string) (log.Exporter, error) {
	if protocol == "http" {
		return otlploghttp.New(context.Background(), otlploghttp.WithEndpointURL(url))
	}
	return otlploggrpc.New(context.Background(), otlploggrpc.WithEndpointURL(url))
}
