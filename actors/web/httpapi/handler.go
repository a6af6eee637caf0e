package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage"
)

// Node provides the state and operations that the endpoints expose.
type Node interface {
	CheckReady() error
	Status() node.Status
	Stages() latency.Snapshot
	Digest(topic string, partition int32) (node.Digest, error)
	Progress() adminapi.Progress
	Versions() adminapi.Versions
	Store() storage.Store
	Connections(filter string, limit int) []adminapi.Connection
	ClusterConnections(ctx context.Context, filter string, limit int) adminapi.ConnectionList
	ClusterAdmin
}

// Options configures Handler.
type Options struct {
	Node    Node
	Mirrors mirror.Admin
	Backups backup.Service
	Metrics http.Handler // serves Prometheus scrapes
	// PublicMetrics disables authorization for /metrics, which exposes topic, group and user names.
	PublicMetrics bool
	Logger        *slog.Logger   // nil disables logging
	Level         *slog.LevelVar // Logger's level; nil disables /log/level
	// Gate authorizes requests. If nil, reads are public and changes must be local.
	Gate *httpauth.Gate
	// Console serves /console/ and must be wrapped with GuardConsole. If nil, / redirects to
	// /admin/status.
	Console http.Handler
	// Faults serves local-only fault injection endpoints under /dev/. It is nil in production.
	Faults http.Handler
}

// Handler returns a node's HTTP endpoints:
//   - /metrics: Prometheus metrics
//   - /healthz and /readyz: liveness and readiness
//   - /version: the versions that a new build must be compatible with
//   - /disruption: whether an orchestrator may stop or delete nodes
//   - /admin: cluster administration
//   - /log/level: the current log level
//   - /debug/progress: the applied index of each replica
//   - /debug/replica: the digest of one replica
//   - /debug/storage: verification of all stored data
//   - /debug/stages: produce latency by stage since startup
//   - /debug/pprof: CPU and memory profiles
//
// /debug and GET /log/level accept only local requests that may describe the cluster.
func Handler(o Options) http.Handler { return newMux(o) }

// Routes returns the http.ServeMux patterns of a production node, without those of the console.
func Routes() []string {
	return newMux(Options{Metrics: http.NotFoundHandler(), Level: new(slog.LevelVar)}).Patterns()
}

func newMux(o Options) *httplimit.Mux {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Gate == nil {
		o.Gate = httpauth.New(httpauth.Options{})
	}

	m := new(httplimit.Mux)
	n := o.Node
	g := o.Gate

	guardMetrics := g.RequireDescribe
	if o.PublicMetrics {
		guardMetrics = httpauth.AllowAnonymous
	}
	m.HandleFunc("GET /metrics", guardMetrics(o.Metrics.ServeHTTP))

	m.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	m.HandleFunc("GET /readyz", readinessHandler(n))
	m.HandleFunc("GET /version", versionHandler(n))
	m.HandleFunc("GET /admin/node", g.RequireDescribe(func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, toNodeStatus(n.Status()))
	}))

	if o.Level != nil {
		level := logLevelHandler(o.Level, o.Logger)
		m.HandleFunc("GET /log/level", g.RequireLocalDescribe(level))
		m.HandleFunc("PUT /log/level", g.RequireAlter(level))
	}

	home := "admin/status"
	if o.Console != nil {
		home = "console/"
		m.HandleFunc("/console/", o.Console.ServeHTTP)
		m.HandleFunc("GET /console", relativeRedirect(home))
	}
	m.HandleFunc("GET /{$}", relativeRedirect(home))

	if o.Faults != nil {
		m.HandleFunc("POST /dev/", httpauth.RequireLocal(http.StripPrefix("/dev", o.Faults).ServeHTTP))
	}

	registerDisruptionRoutes(m, n)
	registerConnectionRoutes(m, n, g)
	registerAdminRoutes(m, n, g)
	registerMirrorRoutes(m, n, o.Mirrors, g)
	registerDebugRoutes(m, n, g)
	registerBackupRoutes(m, n, o.Backups, g)
	return m
}

// relativeRedirect returns a handler that redirects to a relative location. http.Redirect would
// make it absolute, which loses the path prefix of a reverse proxy.
func relativeRedirect(location string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", location)
		w.WriteHeader(http.StatusFound)
	}
}

// registerDebugRoutes adds the local-only diagnostic endpoints.
func registerDebugRoutes(m *httplimit.Mux, n Node, g *httpauth.Gate) {
	m.HandleFunc("GET /debug/progress", g.RequireLocalDescribe(func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, n.Progress())
	}))
	m.HandleFunc("GET /debug/replica", g.RequireLocalDescribe(replicaDigestHandler(n)))
	m.HandleFunc("GET /debug/storage", g.RequireLocalDescribe(func(w http.ResponseWriter, r *http.Request) {
		ServeVerification(r.Context(), w, n.Store())
	}))
	m.HandleFunc("GET /debug/stages", g.RequireLocalDescribe(func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, n.Stages())
	}))
	registerProfileRoutes(m, g)
}

// readinessHandler responds with 200 if the node is ready for clients, and otherwise with 503 and
// the reason.
func readinessHandler(n Node) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if err := n.CheckReady(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	}
}

// versionHandler is public, because the Helm chart's hook has no credentials. A node without
// metadata responds with 503, because it knows neither its peers nor the feature levels.
func versionHandler(n Node) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if n.Image().ClusterID == "" {
			http.Error(w, "this node has no cluster metadata", http.StatusServiceUnavailable)
			return
		}
		writeJSON(w, n.Versions())
	}
}

func replicaDigestHandler(n Node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		partition, err := strconv.ParseInt(r.FormValue("partition"), 10, 32)
		if err != nil {
			http.Error(w, "partition is not a number; use /debug/replica?topic=NAME&partition=0", http.StatusBadRequest)
			return
		}

		d, err := n.Digest(r.FormValue("topic"), int32(partition))
		switch {
		case errors.Is(err, node.ErrNoReplica):
			http.Error(w, err.Error(), http.StatusNotFound)
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		default:
			writeJSON(w, d)
		}
	}
}

// Default and maximum number of listed client connections. A node may have 100,000, each with
// client-supplied names.
const (
	defaultConnectionsListed = 1000
	maxConnectionsListed     = 10_000
)

// registerConnectionRoutes adds the endpoints that list up to ?count Kafka client connections that
// match ?filter.
func registerConnectionRoutes(m *httplimit.Mux, n Node, g *httpauth.Gate) {
	handle := func(route string, list func(ctx context.Context, filter string, limit int) any) {
		m.HandleFunc(route, g.RequireDescribe(jsonHandler(func(ctx context.Context, r *http.Request) (any, error) {
			count, err := strconv.Atoi(cmp.Or(r.FormValue("count"), strconv.Itoa(defaultConnectionsListed)))
			if err != nil || count < 1 {
				return nil, badRequest("parameter \"count\" must be a positive integer")
			}
			return list(ctx, r.FormValue("filter"), min(count, maxConnectionsListed)), nil
		})))
	}

	handle("GET /admin/connections", func(_ context.Context, filter string, limit int) any {
		return n.Connections(filter, limit)
	})
	handle("GET /admin/connections/all", func(ctx context.Context, filter string, limit int) any {
		return n.ClusterConnections(ctx, filter, limit)
	})
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	_ = e.Encode(v) // fails only if the client disconnected
}
