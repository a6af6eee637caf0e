package httpapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/pprof"
	"strconv"

	"github.com/troupe-mq/troupe/actors/broker/httpauth"
	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/storage"
)

// Node is what the endpoints show of a node, and ask it for.
type Node interface {
	CheckReady() error
	Status() node.Status
	Stages() latency.Snapshot
	Digest(topic string, partition int32) (node.Digest, error)
	Store() storage.Store
	Clients(find string, most int) []server.Client
	Operated
}

// Options are what the endpoints are made with.
type Options struct {
	Node    Node
	Metrics http.Handler // answers scrapes
	// OpenMetrics has scrapes answered to everybody, though they name topics, groups and users.
	OpenMetrics bool
	Logger      *slog.Logger   // nil: nothing is logged
	Level       *slog.LevelVar // of Logger; nil: it cannot be changed, and /log/level is not there
	Version     string         // of the build
	// Gate says who may look and change; nil: everybody looks, and changes come from this machine.
	Gate *httpauth.Gate
	// Console are the pages for people, below /console/ and behind Console's guard; nil: there are
	// none, and / is the status page.
	Console http.Handler
	// Faults has programs on this machine do to the node what a test wants, below /dev/; nil: there is
	// no such thing, as in production.
	Faults http.Handler
}

// Handler makes the endpoints of a node: /metrics, /healthz answers while the process runs,
// /readyz while clients should come here, /statusz says how node and cluster are, /log/level what
// is logged, /debug/replica what one replica holds, /debug/storage what all that is stored proves,
// /debug/stages where the time of produce requests went since the start, /debug/pprof where time
// and memory go. Those below /debug and /log answer only on this machine.
func Handler(o Options) http.Handler {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Gate == nil {
		o.Gate = httpauth.New(httpauth.Options{})
	}
	m, n, g := http.NewServeMux(), o.Node, o.Gate
	metrics := o.Metrics.ServeHTTP
	if !o.OpenMetrics {
		metrics = g.RequireDescribe(metrics)
	}
	m.HandleFunc("GET /metrics", metrics)
	m.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	m.HandleFunc("GET /readyz", ready(n))
	m.HandleFunc("GET /statusz", g.RequireDescribe(statusz(n, o.Version)))
	if o.Level != nil {
		level := logLevel(o.Level, o.Logger)
		m.HandleFunc("GET /log/level", httpauth.RequireLocal(level))
		m.HandleFunc("PUT /log/level", g.RequireAlter(level))
	}
	first := "/statusz"
	if o.Console != nil {
		first = "/console/"
		m.Handle(first, o.Console)
	}
	m.Handle("GET /{$}", http.RedirectHandler(first, http.StatusFound))
	m.HandleFunc("GET /admin/connections", g.RequireDescribe(connections(n)))
	if o.Faults != nil {
		m.HandleFunc("POST /dev/", httpauth.RequireLocal(http.StripPrefix("/dev", o.Faults).ServeHTTP))
	}
	operate(m, n, g)
	debug(m, n)
	return m
}

// debug adds the endpoints for whoever looks for a fault.
func debug(m *http.ServeMux, n Node) {
	m.HandleFunc("GET /debug/replica", httpauth.RequireLocal(replicaDigest(n)))
	m.HandleFunc("GET /debug/storage", httpauth.RequireLocal(func(w http.ResponseWriter, r *http.Request) { Verify(r.Context(), w, n.Store()) }))
	m.HandleFunc("GET /debug/stages", httpauth.RequireLocal(func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, n.Stages()) }))
	m.HandleFunc("GET /debug/pprof/", httpauth.RequireLocal(pprof.Index))
	m.HandleFunc("GET /debug/pprof/profile", httpauth.RequireLocal(pprof.Profile))
	m.HandleFunc("GET /debug/pprof/trace", httpauth.RequireLocal(pprof.Trace))
	m.HandleFunc("GET /debug/pprof/symbol", httpauth.RequireLocal(pprof.Symbol))
	m.HandleFunc("GET /debug/pprof/cmdline", httpauth.RequireLocal(pprof.Cmdline))
}

// ready answers 200 while clients should come here, else 503 and why not.
func ready(n Node) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if err := n.CheckReady(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	}
}

func replicaDigest(n Node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		partition, err := strconv.ParseInt(r.FormValue("partition"), 10, 32)
		if err != nil {
			http.Error(w, "partition is not a number: ask for /debug/replica?topic=NAME&partition=0", http.StatusBadRequest)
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

// How many connections are listed unless somebody asks for more, and at most: there may be a
// hundred thousand, each with names that its client chose.
const (
	someConnections = 1000
	mostConnections = 10_000
)

// connections lists clients, as many as ?count says, on whose connection ?find can be found.
func connections(n Node) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		count, err := strconv.Atoi(cmp.Or(r.FormValue("count"), strconv.Itoa(someConnections)))
		if err != nil || count < 1 {
			http.Error(w, "count is no number of connections", http.StatusBadRequest)
			return
		}
		writeJSON(w, n.Clients(r.FormValue("find"), min(count, mostConnections)))
	}
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	_ = e.Encode(v) // the client went away
}
