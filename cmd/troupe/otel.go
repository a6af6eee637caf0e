package main

import (
	"context"
	"log/slog"
	"regexp"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"

	"github.com/troupe-mq/troupe/actors/telemetry"
)

// sdkVariableValue matches an SDK error that quotes an environment variable, which can contain credentials.
var sdkVariableValue = regexp.MustCompile(`(?s)(invalid OTEL_\w+ value).*`)

// logSDKErrors sends the OpenTelemetry SDK's errors to log, without the values of environment variables.
func logSDKErrors(ctx context.Context, log *slog.Logger) {
	ctx = telemetry.WithoutLogExport(ctx)
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.WarnContext(ctx, "failed to export telemetry",
			"error", sdkVariableValue.ReplaceAllString(err.Error(), "$1"))
	}))
	otel.SetLogger(logr.FromSlogHandler(sdkLogHandler{log}))
}

// sdkLogHandler logs only the message of SDK errors. Their attributes quote the invalid input.
type sdkLogHandler struct{ log *slog.Logger }

// Enabled implements slog.Handler.
func (sdkLogHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelError }

// Handle implements slog.Handler.
func (h sdkLogHandler) Handle(ctx context.Context, r slog.Record) error {
	h.log.WarnContext(telemetry.WithoutLogExport(ctx), "telemetry SDK error; check the OTEL_* variables",
		"operation", r.Message)
	return nil
}

// WithAttrs implements slog.Handler.
func (h sdkLogHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

// WithGroup implements slog.Handler.
func (h sdkLogHandler) WithGroup(string) slog.Handler { return h }
