package registry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// limitedRegistry imitates the limits of other registries. Its subjects are s0, s1 and so on.
//
// The listings follow getSubjects and getSubjectVersions in SubjectsResourceImpl.java of
// https://github.com/Apicurio/apicurio-registry, whose older releases have no paging parameters.
type limitedRegistry struct {
	subjects, versions int
	skipped            int // artifacts after the first subject that are not schemas
	ignoresPaging      bool
	maxVersionPage     int // imitates Confluent's subject.version.search.max.limit

	// reject can send a response instead of the registry.
	reject func(http.ResponseWriter, *http.Request) bool
}

func (l limitedRegistry) start(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if l.reject != nil && l.reject(w, r) {
			return
		}
		if body := l.respond(r); body != nil {
			_ = json.NewEncoder(w).Encode(body) // the client reports an unreadable response
			return
		}
		http.Error(w, `{"error_code": 40401}`, http.StatusNotFound)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func (l limitedRegistry) respond(r *http.Request) any {
	offset, _ := strconv.Atoi(r.FormValue("offset"))
	limit, _ := strconv.Atoi(r.FormValue("limit"))
	if l.ignoresPaging {
		offset, limit = 0, 0
	}

	page := []any{}
	switch path := strings.Split(r.URL.Path, "/")[1:]; {
	case path[0] != "subjects":
		return nil
	case len(path) == 1:
		for n := offset; n < min(l.subjects+l.skipped, offset+cmp.Or(limit, 1000)); n++ {
			if n == 0 || n > l.skipped {
				page = append(page, fmt.Sprint("s", max(n-l.skipped, 0)))
			}
		}
	case len(path) == 3:
		for n := offset; n < min(l.versions, 500, offset+cmp.Or(l.maxVersionPage, 500)); n++ {
			page = append(page, n+1)
		}
	default:
		subject, _ := strconv.Atoi(path[1][1:])
		version, _ := strconv.Atoi(path[3])
		version = cmp.Or(version, l.versions) // "latest"
		id := subject*l.versions + version
		text := fmt.Sprintf(`{"type": "fixed", "name": "F", "size": %d}`, id)
		return map[string]any{"subject": path[1], "version": version, "id": id, "schema": text}
	}
	return page
}

// checkImport checks the output of a dry run from source into an empty registry.
func checkImport(t *testing.T, source limitedRegistry, wantCode int, want string, flags ...string) {
	t.Helper()
	s := newShell(t, limitedRegistry{}.start(t))

	out, errs, code := s.run("", append([]string{"import", "--dry-run", "--from", source.start(t)}, flags...)...)

	if all := strings.Join(strings.Fields(out+errs), " "); code != wantCode || !strings.Contains(all, want) {
		t.Errorf("got exit code %d and %q, want %d and %q", code, all, wantCode, want)
	}
}

func TestImportReadsEverythingOrFails(t *testing.T) {
	longtest.Require(t)

	for name, c := range map[string]struct {
		source limitedRegistry
		code   int
		want   string
	}{
		"paged subjects":       {limitedRegistry{subjects: 1001, versions: 1}, 0, "1001 1001 0 0 dry run"},
		"other artifacts":      {limitedRegistry{subjects: 3, versions: 1, skipped: 2500}, 0, "3 3 0 0 dry run"},
		"paged versions":       {limitedRegistry{subjects: 1, versions: 5, maxVersionPage: 2}, 0, "5 5 0 0 dry run"},
		"no paging":            {limitedRegistry{subjects: 3, versions: 2, ignoresPaging: true}, 0, "6 6 0 0 dry run"},
		"truncated subjects":   {limitedRegistry{subjects: 1200, versions: 1, ignoresPaging: true}, 1, "max-subjects"},
		"truncated versions":   {limitedRegistry{subjects: 1, versions: 501}, 1, "omit its latest version 501"},
		"exactly 500 versions": {limitedRegistry{subjects: 1, versions: 500}, 0, "500 500 0 0 dry run"},
	} {
		t.Run(name, func(t *testing.T) { checkImport(t, c.source, c.code, c.want) })
	}
}

// A missing list of live versions would mean that all versions are soft-deleted.
func TestImportDistinguishesMissingPageFromMissingList(t *testing.T) {
	rejectLaterPages := func(body string) limitedRegistry {
		return limitedRegistry{subjects: 1, versions: 2, reject: func(w http.ResponseWriter, r *http.Request) bool {
			isRejected := r.URL.Path == "/subjects/s0/versions" && r.FormValue("offset") != "" && r.FormValue("deleted") == ""
			if isRejected {
				http.Error(w, body, http.StatusNotFound)
			}
			return isRejected
		}}
	}

	checkImport(t, rejectLaterPages(`{"error_code": 40401}`), 0, "2 2 0 0 dry run")
	checkImport(t, rejectLaterPages("a proxy's page"), 1, "rejected the page at offset 2")
}

func TestListingsReadAllPages(t *testing.T) {
	for line, c := range map[string]struct {
		source limitedRegistry
		rows   int
	}{
		"subject list":   {limitedRegistry{subjects: 1200}, 1200},
		"schema list s0": {limitedRegistry{subjects: 1, versions: 5, maxVersionPage: 2}, 5},
	} {
		out, errs, code := newShell(t, c.source.start(t)).run("", strings.Fields(line)...)
		if rows := strings.Count("\n"+out, "\ns"); code != 0 || rows != c.rows {
			t.Errorf("%s: got exit code %d, %d rows and %q, want %d rows", line, code, rows, errs, c.rows)
		}
	}
}

// rejectOnce returns a function that rejects the first request for path.
func rejectOnce(path string, status int, retryAfter string) func(http.ResponseWriter, *http.Request) bool {
	var once sync.Once
	return func(w http.ResponseWriter, r *http.Request) (rejected bool) {
		if r.URL.Path == path {
			once.Do(func() {
				w.Header().Set("Retry-After", retryAfter)
				w.WriteHeader(status)
				rejected = true
			})
		}
		return rejected
	}
}

// Confluent Cloud responds with 429 and Retry-After at its rate limit:
// https://docs.confluent.io/cloud/current/ccloud/get-cluster-config/
func TestImportResumesAfterRejectedRead(t *testing.T) {
	for _, status := range []int{http.StatusTooManyRequests, http.StatusBadGateway} {
		source := limitedRegistry{subjects: 3, versions: 2, reject: rejectOnce("/subjects/s1/versions/2", status, "0")}
		checkImport(t, source, 0, "6 6 0 0 dry run")
	}
}

func TestImportFailsIfRateLimitOutlastsItsPatience(t *testing.T) {
	retryAfter := strconv.Itoa(int(2 * maxThrottleTime / time.Second))
	checkImport(t, limitedRegistry{reject: rejectOnce("/subjects", http.StatusTooManyRequests, retryAfter)}, 1,
		"source: GET /subjects: the registry returned HTTP 429")
}

// The time that an import allows for a rate limit does not apply to a registry that hangs.
func TestImportTimeoutAppliesToEachAttempt(t *testing.T) {
	hang := func(_ http.ResponseWriter, r *http.Request) bool {
		<-r.Context().Done()
		return true
	}
	checkImport(t, limitedRegistry{reject: hang}, 1, "timed out waiting", "--timeout=20ms")
}
