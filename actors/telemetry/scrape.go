package telemetry

import (
	"log/slog"
	"net/http"
)

// ignoreScraperDisconnect wraps h to log a client disconnect once. Otherwise h would log an error
// for every remaining metric.
func ignoreScraperDisconnect(h http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(&scrapeWriter{ResponseWriter: w, log: log}, r)
	})
}

// scrapeWriter discards output after the first write error.
type scrapeWriter struct {
	http.ResponseWriter
	log          *slog.Logger
	disconnected bool
}

// Write implements http.ResponseWriter.
func (s *scrapeWriter) Write(b []byte) (int, error) {
	if s.disconnected {
		return len(b), nil
	}
	if _, err := s.ResponseWriter.Write(b); err != nil {
		s.disconnected = true
		s.log.Info("client disconnected during metrics scrape", "error", err)
	}
	return len(b), nil
}
