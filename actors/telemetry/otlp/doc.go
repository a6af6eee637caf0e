// Package otlp creates the OTLP exporters for package telemetry. It is a separate package so that a
// program that embeds the broker compiles the exporters only if it uses them.
package otlp
