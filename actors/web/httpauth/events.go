package httpauth

import (
	"net/http"
	"strings"

	"github.com/troupe-mq/troupe/protocol"
)

// statusRecorder is a ResponseWriter that records the status code.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

// WriteHeader implements http.ResponseWriter.
func (s *statusRecorder) WriteHeader(status int) {
	s.status = status
	s.ResponseWriter.WriteHeader(status)
}

// Unwrap supports http.ResponseController.
func (s *statusRecorder) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// SetOutcome replaces the status that RequireAlter logs, for a streamed response whose header
// precedes the outcome. http.StatusNotModified means that the request changed nothing.
func SetOutcome(w http.ResponseWriter, status int) {
	if recorder, ok := w.(*statusRecorder); ok {
		recorder.status = status
	}
}

// logChange logs the outcome of an administrative request. The event name derives from the path:
// /admin/read-replicas becomes admin.read_replicas.
func (g *Gate) logChange(r *http.Request, v Caller, denial *Denial, status int) {
	log := g.options.Logger
	if log == nil {
		return
	}

	if v.IsAdmin {
		v.Principal = adminPrincipal
	}
	path := protocol.SanitizeLabel(r.URL.Path)
	attrs := []any{"principal", protocol.SanitizeLabel(v.Principal.String()), "client", r.RemoteAddr, "path", path}
	if denial != nil {
		log.Warn("administrative request denied", append(attrs, "event", "access.denied", "status", status)...)
		return
	}

	attrs = append(attrs, "parameters", protocol.SanitizeLabel(r.Form.Encode()))
	if topic := r.Form.Get("topic"); topic != "" {
		attrs = append(attrs, "topic", protocol.SanitizeLabel(topic))
	}

	event := "admin" + strings.TrimPrefix(path, "/admin")
	event = strings.NewReplacer("/", ".", "-", "_").Replace(event)
	switch {
	case status == http.StatusNotModified: // The request changed nothing; see SetOutcome.
	case status < http.StatusBadRequest:
		log.Info("administrative change applied", append(attrs, "event", event)...)
	case status >= http.StatusInternalServerError:
		log.Warn("administrative change was not confirmed and may still be applied",
			append(attrs, "event", "admin.unconfirmed", "change", event)...)
	}
}
