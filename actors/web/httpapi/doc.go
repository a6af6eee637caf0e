// Package httpapi serves a node's HTTP endpoints: /metrics, /healthz, /readyz, /version, /admin,
// /log/level and /debug.
//
// Handler builds the endpoints for one Node, without global state, and Server serves them. Handler
// applies three access policies:
//   - Reading or changing cluster state is authorized by httpauth.Gate. This includes metrics,
//     which expose topic, group and user names, unless Options.PublicMetrics is set.
//   - Expensive endpoints and those that expose process internals must also be requested locally.
//     Fault injection under /dev, which exists only in `troupe dev`, is local but unauthenticated.
//   - Health checks and /version are public.
//
// handler.go defines the routes, and admin.go the API for `troupe cluster` and `troupe topic`.
// Request and response bodies are adminapi types; convert.go and convert_mirror.go convert them.
package httpapi
