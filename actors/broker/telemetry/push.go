package telemetry

import (
	"context"
	"fmt"

	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// newMetricExporter creates the OTLP metric exporter.
func (t *Telemetry) newMetricExporter() (e metric.Exporter, err error) {
	if t.options.Protocol == "http" {
		e, err = otlpmetrichttp.New(context.Background(),
			otlpmetrichttp.WithEndpointURL(t.options.Endpoint+"/v1/metrics"))
	} else {
		e, err = otlpmetricgrpc.New(context.Background(), otlpmetricgrpc.WithEndpointURL(t.options.Endpoint))
	}
	if err != nil {
		return nil, fmt.Errorf("create OTLP metric exporter for %s: %w",
			configdef.RedactURL("otlp.endpoint", t.options.Endpoint), err)
	}
	return e, nil
}
