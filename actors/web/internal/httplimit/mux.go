package httplimit

import "net/http"

// Mux is an http.ServeMux that lists its routes, so that tests can check the limits of each. The
// zero value is empty. Register all routes before serving requests.
type Mux struct {
	mux      http.ServeMux
	patterns []string
}

// HandleFunc registers a route; see http.ServeMux.
func (m *Mux) HandleFunc(pattern string, h http.HandlerFunc) {
	m.mux.HandleFunc(pattern, h)
	m.patterns = append(m.patterns, pattern)
}

// Patterns returns the registered patterns.
func (m *Mux) Patterns() []string { return m.patterns }

// ServeHTTP implements http.Handler.
func (m *Mux) ServeHTTP(w http.ResponseWriter, r *http.Request) { m.mux.ServeHTTP(w, r) }
