package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"time"

	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
)

// maxRecording is the maximum duration of a CPU profile or an execution trace.
const maxRecording = time.Hour

// registerProfileRoutes adds the local-only endpoints for "go tool pprof" and "go tool trace". It does
// not use net/http/pprof, because importing that package registers unprotected handlers on the
// http.DefaultServeMux of an embedding application. It omits cmdline, because flags can contain secrets.
func registerProfileRoutes(m *httplimit.Mux, g *httpauth.Gate) {
	for path, handler := range map[string]http.HandlerFunc{
		"{$}":     listProfiles,
		"{name}":  serveProfile,
		"profile": recordingHandler("30", pprof.StartCPUProfile, pprof.StopCPUProfile),
		"trace":   recordingHandler("1", trace.Start, trace.Stop),
	} {
		m.HandleFunc("GET /debug/pprof/"+path, g.RequireLocalDescribe(handler))
	}
}

func listProfiles(w http.ResponseWriter, _ *http.Request) {
	for _, p := range pprof.Profiles() {
		fmt.Fprintln(w, p.Name())
	}
	fmt.Fprintln(w, "profile\ntrace")
}

// serveProfile writes a snapshot of a runtime profile. ?debug=1 and ?debug=2 select the text formats,
// and ?gc=1 collects garbage first.
func serveProfile(w http.ResponseWriter, r *http.Request) {
	p := pprof.Lookup(r.PathValue("name"))
	if p == nil {
		http.Error(w, "unknown profile; /debug/pprof/ lists the profiles", http.StatusNotFound)
		return
	}
	if r.FormValue("seconds") != "" {
		http.Error(w, `parameter "seconds" applies only to profile and trace; compare two snapshots with pprof -base`,
			http.StatusBadRequest)
		return
	}

	if r.FormValue("gc") == "1" {
		runtime.GC()
	}

	debug, _ := strconv.Atoi(r.FormValue("debug")) // 0 selects the binary format
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", "application/octet-stream")
	if debug != 0 {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	}

	_ = p.WriteTo(w, debug) // fails only if the client disconnected
}

// recordingHandler records for ?seconds, or until the client disconnects. It responds with 409 if start
// fails, because a process can run only one recording of each kind.
func recordingHandler(defaultSeconds string, start func(io.Writer) error, stop func()) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		d, err := time.ParseDuration(cmp.Or(r.FormValue("seconds"), defaultSeconds) + "s")
		if err != nil || d <= 0 || d > maxRecording {
			http.Error(w, fmt.Sprintf(`parameter "seconds" must be positive and at most %.0f`, maxRecording.Seconds()),
				http.StatusBadRequest)
			return
		}

		w.Header().Set("Content-Type", "application/octet-stream")
		if err := start(w); err != nil {
			http.Error(w, "cannot start recording: "+err.Error(), http.StatusConflict)
			return
		}
		defer stop()

		ctx, cancel := context.WithTimeout(r.Context(), d)
		defer cancel()
		<-ctx.Done()
	}
}
