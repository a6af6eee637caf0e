package httpapi

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"net/http"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/node/health"
)

//go:embed statusz.html
var statuszText string

// statuszFunctions are the functions available to the /statusz template.
var statuszFunctions = template.FuncMap{"bytes": formatBytes, "open": inflight.Snapshot.Outstanding}

var statuszPage = parseStatusz()

func parseStatusz() *template.Template {
	return template.Must(template.New("statusz").Funcs(statuszFunctions).Parse(statuszText))
}

// statusPage is the template data for /statusz.
type statusPage struct {
	health.Cluster
	Self    node.Status
	Unready string // readiness error, if any
	Version string
	At      string
	Up      int // number of reachable nodes
}

// statuszHandler serves this node's view of the cluster as HTML without scripts. With ?format=json,
// or if Accept lacks text/html, it returns the local node's status as JSON.
func statuszHandler(n Node, version string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("format") == "json" || !strings.Contains(r.Header.Get("Accept"), "text/html") {
			writeJSON(w, n.Status())
			return
		}
		p := statusPage{
			Cluster: n.Health(r.Context()),
			Self:    n.Status(),
			Version: version,
			At:      time.Now().Format(time.DateTime + " MST"),
		}
		if err := n.CheckReady(); err != nil {
			p.Unready = err.Error()
		}
		for _, member := range p.Nodes {
			if member.Up {
				p.Up++
			}
		}
		var b bytes.Buffer
		if err := statuszPage.Execute(&b, p); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'")
		_, _ = b.WriteTo(w) // fails only if the client disconnected
	}
}

// formatBytes formats a size in binary units, or as a dash if it is not positive.
func formatBytes(n int64) string {
	if n <= 0 {
		return "–"
	}
	f, unit := float64(n), "B"
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if f < 1024 {
			break
		}
		f, unit = f/1024, next
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", f), ".0") + " " + unit
}
