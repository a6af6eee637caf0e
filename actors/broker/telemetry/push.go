package telemetry

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/sdk/metric"
)

// newMetricExporter creates the OTLP metric exporter.
func (t *Telemetry) newMetricExporter() (e metric.Exporter, err error) {
	to := t.export.metrics
	if to.protocol == "http" {
		e, err = otlpmetrichttp.New(context.Background(), otlpmetrichttp.WithEndpointURL(to.url))
	} else {
		e, err = otlpmetricgrpc.New(context.Background(), otlpmetricgrpc.WithEndpointURL(to.url))
	}
	if err != nil {
		return nil, fmt.Errorf("create OTLP metric exporter for %s: %w", to, err)
	}
	return resourceMetricExporter{e, t.resource}, nil
}
