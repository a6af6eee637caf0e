package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/panics"
)

// registerBackupRoutes adds the endpoints for `troupe backup`. Verification changes no topic, but
// requires ALTER because it downloads the entire backup.
func registerBackupRoutes(m *httplimit.Mux, n ClusterAdmin, s backup.Service, g *httpauth.Gate) {
	m.HandleFunc("GET /admin/backups",
		g.RequireDescribe(jsonHandler(func(ctx context.Context, r *http.Request) (any, error) {
			form := &backupForm{Request: r}
			listPoints := s.List
			if form.flag("from-source") {
				listPoints = s.ListSource
			}
			if form.err != nil {
				return nil, form.err
			}

			points, err := listPoints(ctx)
			if errors.Is(err, backup.ErrNoBucket) || errors.Is(err, backup.ErrNoSource) ||
				errors.Is(err, backup.ErrEmptySource) {
				return nil, badRequest(err.Error())
			}

			image := n.Image()
			list := adminapi.BackupList{
				ClusterID: image.BucketOwnerID(), Points: convertAll(points, toRestorePoint),
				Restoring: backup.UnfinishedRestores(image), FormerOwnerIDs: image.Bucket.FormerOwnerIDs,
			}
			if status, err := s.Status(ctx); err == nil {
				list.Status = toBackupStatus(status)
			}
			return list, err
		})))

	m.HandleFunc("POST /admin/backups", g.RequireAlter(streamBackup(s, parseCreate, backup.Service.Create)))
	m.HandleFunc("POST /admin/backups/delete", g.RequireAlter(streamBackup(s, parseDelete, backup.Service.Delete)))
	m.HandleFunc("POST /admin/backups/cleanup", g.RequireAlter(streamBackup(s, parseCleanup, backup.Service.Cleanup)))
	m.HandleFunc("POST /admin/backups/verify", g.RequireAlter(streamBackup(s, parseVerify, backup.Service.Verify)))
	m.HandleFunc("POST /admin/backups/restore", g.RequireAlter(streamBackup(s, parseRestore, backup.Service.Restore)))
}

// backupForm parses request parameters and records an error if any is invalid.
type backupForm struct {
	*http.Request
	err error
}

func (f *backupForm) require(ok bool, message string) {
	if !ok {
		f.err = badRequest(message)
	}
}

func (f *backupForm) flag(name string) bool {
	on, err := strconv.ParseBool(cmp.Or(f.FormValue(name), "false"))
	f.require(err == nil, "parameter "+strconv.Quote(name)+" must be true or false")
	return on
}

func (f *backupForm) values(name string) []string {
	f.FormValue(name) // parses the form
	return f.Form[name]
}

func (f *backupForm) selector() backup.Selector {
	s := backup.Selector{ClusterID: f.FormValue("cluster"), Point: f.FormValue("point"), Topic: f.FormValue("topic")}
	s.FromSource = f.flag("from-source")
	if text := f.FormValue("before"); text != "" {
		f.require(s.Before.UnmarshalText([]byte(text)) == nil, `"before" must be a time such as 2027-01-31T09:00:00Z`)
	}
	return s
}

func parseCreate(f *backupForm) backup.CreateRequest {
	return backup.CreateRequest{
		Full: f.flag("full"), DryRun: f.flag("dry-run"),
		RequireComplete: f.FormValue("require-complete") == "" || f.flag("require-complete"),
	}
}

func parseDelete(f *backupForm) backup.DeleteRequest {
	return backup.DeleteRequest{
		Points: f.values("point"), Before: f.selector().Before, All: f.flag("all"),
		AcceptDataLoss: f.flag("accept-data-loss"), DryRun: f.flag("dry-run"),
	}
}

func parseCleanup(f *backupForm) tiering.CleanupRequest {
	r := tiering.CleanupRequest{
		OwnerID: f.FormValue("cluster"), KeepReferenced: f.flag("keep-referenced"), DryRun: f.flag("dry-run"),
	}
	f.require(f.flag("accept-data-loss") || r.DryRun, "specify either dry-run=true or accept-data-loss=true")
	f.require(r.OwnerID != "", `parameter "cluster" is required`)
	return r
}

func parseVerify(f *backupForm) backup.VerifyRequest {
	return backup.VerifyRequest{
		Selector: f.selector(), ResumeFrom: f.FormValue("resume-from"), DryRun: f.flag("dry-run"),
	}
}

func parseRestore(f *backupForm) backup.RestoreRequest {
	// The limit of 15 bits is the positive range of Kafka's int16 replication factor.
	factor, err := strconv.ParseUint(cmp.Or(f.FormValue("replication-factor"), "0"), 10, 15)
	f.require(err == nil, `parameter "replication-factor" must be a positive integer`)
	r := backup.RestoreRequest{
		Selector: f.selector(), NewName: f.FormValue("as"), ReplicationFactor: int(factor),
		SkipOffsets: f.flag("skip-offsets"), SkipExisting: f.flag("skip-existing"), DryRun: f.flag("dry-run"),
		SkipAccessControl: f.flag("skip-access-control"), Confirmed: f.flag("yes"),
		AcceptDataLoss: f.flag("accept-data-loss"), AllowLaggingReplicas: f.flag("allow-lagging-replicas"),
		MissingTopics: backup.MissingPolicy(f.FormValue("missing-topics")), Configs: make(map[string]string),
	}

	f.require(slices.Contains([]backup.MissingPolicy{"", backup.MissingSkip, backup.MissingEarlier}, r.MissingTopics),
		`parameter "missing-topics" must be skip or earlier`)
	f.require((r.Topic == "") == f.flag("all"), "specify either a topic or all=true")

	for _, setting := range f.values("set") {
		name, value, ok := strings.Cut(setting, "=")
		f.require(ok, `parameter "set" must have the form name=value`)
		r.Configs[name] = value
	}

	return r
}

// streamBackup runs an operation until it ends or the client disconnects, and responds with
// adminapi.BackupEvent lines.
func streamBackup[Req any](
	s backup.Service, parse func(*backupForm) Req,
	run func(backup.Service, context.Context, Req, *backup.Tracker) (backup.Report, error),
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		form := &backupForm{Request: r}
		req := parse(form)
		if form.err != nil {
			http.Error(w, form.err.Error(), http.StatusBadRequest)
			return
		}

		var progress backup.Tracker
		var report backup.Report // written before the result is sent
		var rejected bool        // likewise
		result := make(chan adminapi.BackupEvent, 1)
		panicked := make(chan error, 1)
		panics.Go("backup", func(err error) { panicked <- err }, func() {
			var err error
			report, err = run(s, r.Context(), req, &progress)
			last := adminapi.BackupEvent{Report: toBackupReport(report)}
			if err != nil {
				last.Error = err.Error()
				_, isRestore := any(req).(backup.RestoreRequest)
				rejected = isRestore && !errors.Is(err, backup.ErrIncomplete)
			}
			result <- last
		})

		w.Header().Set("Content-Type", "application/x-ndjson")
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()

		var event adminapi.BackupEvent
		for event.Report == nil {
			select {
			case <-ticker.C: // The event reports only the progress.
			case event = <-result:
			case err := <-panicked:
				panic(err) // as if the handler had made the call
			}

			event.Progress = toBackupProgress(progress.Get())
			_ = json.NewEncoder(w).Encode(event) // A client disconnect also cancels the operation.
			_ = http.NewResponseController(w).Flush()
		}

		// A request can select points by time, or create one.
		for _, p := range append(report.Deleted, report.Point) {
			httpauth.AddParameter(w, "point", p.ID)
		}

		// The first event was sent with status 200, so the log needs the actual outcome.
		_, readOnly := any(req).(backup.VerifyRequest)
		changedNothing := readOnly || rejected || form.flag("dry-run")
		if changedNothing {
			httpauth.SetOutcome(w, http.StatusNotModified)
		} else if event.Error != "" {
			httpauth.SetOutcome(w, http.StatusServiceUnavailable)
		}
	}
}
