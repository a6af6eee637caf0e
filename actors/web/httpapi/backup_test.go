package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
)

func TestBackupLogsOnlySuccessfulChangesAsApplied(t *testing.T) {
	restore := func(_ backup.Service, _ context.Context, r backup.RestoreRequest, _ *backup.Tracker) (
		report backup.Report, err error,
	) {
		if r.Topic == "failing" {
			err = backup.ErrNoBucket
		}
		return report, err
	}
	for query, want := range map[string]bool{"topic=t": true, "topic=t&dry-run=true": false, "topic=failing": false} {
		var log strings.Builder
		g := httpauth.New(httpauth.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		r := httptest.NewRequest(http.MethodPost, "http://localhost/admin/backups/restore?"+query, nil)
		r.RemoteAddr = "127.0.0.1:1"
		g.RequireAlter(streamBackup(nil, parseRestore, restore))(httptest.NewRecorder(), r)
		if strings.Contains(log.String(), "change applied") != want {
			t.Errorf("%s: got log %q, want applied = %v", query, log.String(), want)
		}
	}
}

func TestBackupRequiresCompletePointByDefault(t *testing.T) {
	for query, want := range map[string]bool{"": true, "require-complete=true": true, "require-complete=false": false} {
		form := &backupForm{Request: httptest.NewRequestWithContext(t.Context(), "POST", "/?"+query, nil)}
		if got := parseCreate(form).RequireComplete; got != want || form.err != nil {
			t.Errorf("%q: got RequireComplete %t (%v), want %t", query, got, form.err, want)
		}
	}
}
