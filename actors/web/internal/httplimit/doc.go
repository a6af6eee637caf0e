// Package httplimit contains the resource limits that the admin API, the console and the schema
// registry share (ADR 21).
package httplimit
