package telemetry

import (
	"log/slog"
	"net/http"
)

// untilGone answers scrapes as a handler does, until their readers hang up. The handler itself
// would go on, and complain of every family that it cannot write.
func untilGone(h http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(&scraper{ResponseWriter: w, log: log}, r)
	})
}

// scraper is who reads a scrape. Once it has gone, what is written to it is dropped.
type scraper struct {
	http.ResponseWriter
	log  *slog.Logger
	gone bool
}

// Write implements http.ResponseWriter.
func (s *scraper) Write(b []byte) (int, error) {
	if s.gone {
		return len(b), nil
	}
	if _, err := s.ResponseWriter.Write(b); err != nil {
		s.gone = true
		s.log.Info("a scrape was not read to its end", "error", err)
	}
	return len(b), nil
}
