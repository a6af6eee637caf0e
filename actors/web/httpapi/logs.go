package httpapi

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"

	"github.com/troupe-mq/troupe/actors/web/httpauth"
)

// logLevelHandler returns the minimum log level on GET and sets it on PUT to debug, info, warn or
// error. The change lasts until the process exits.
func logLevelHandler(level *slog.LevelVar, log *slog.Logger) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			text, _ := io.ReadAll(io.LimitReader(r.Body, 64))
			var next slog.Level
			if err := next.UnmarshalText([]byte(strings.TrimSpace(string(text)))); err != nil {
				http.Error(w, "invalid log level: must be debug, info, warn or error", http.StatusBadRequest)
				return
			}

			before := level.Level()
			level.Set(next)
			httpauth.AddParameter(w, "level", strings.ToLower(next.String()))
			log.Warn("log level changed", "from", before, "to", next, "remote_addr", r.RemoteAddr)
		}

		fmt.Fprintln(w, strings.ToLower(level.Level().String()))
	}
}
