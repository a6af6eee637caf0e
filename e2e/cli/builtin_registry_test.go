package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
)

func startRegistryShell(t *testing.T) shell {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	return shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), registrytest.Enable())}
}

// callRegistry sends requests of the form "METHOD PATH [BODY]" and returns the responses.
func (s shell) callRegistry(requests ...string) string {
	s.t.Helper()
	client, err := sr.NewClient(sr.URLs(s.cluster.RegistryURLs()...), sr.HTTPClient(http.DefaultClient),
		sr.DefaultParams(sr.ShowDeleted, sr.SubjectPrefix(":*:")))
	if err != nil {
		s.t.Fatal(err)
	}
	var all, response []byte
	for _, request := range requests {
		parts := append(strings.SplitN(request, " ", 3), "null")
		if err := client.Do(s.t.Context(), parts[0], parts[1], json.RawMessage(parts[2]), &response); err != nil {
			s.t.Fatalf("%s: %v", request, err)
		}
		all = append(all, response...)
	}
	return string(all)
}

const sampleGUID = "00112233-4455-6677-8899-aabbccddeeff"

// seedRegistry reuses IDs in two contexts, and references subjects that sort after their referrers.
func (s shell) seedRegistry() {
	const (
		enum  = `"schema":"{\"type\": \"enum\", \"name\": \"E\", \"symbols\": [\"A\"]}"`
		array = `"schema":"{\"type\":\"array\",\"items\":\"E\"}","references":[{"name":"E","subject":"z/z","version":3}]`
	)
	s.callRegistry(`PUT /mode {"mode":"IMPORT"}`, `PUT /mode/:.eu: {"mode":"IMPORT"}`,
		`POST /subjects/names-value/versions {"id":1,"schema":"\"string\"","guid":"`+sampleGUID+`"}`,
		`POST /subjects/z%2Fz/versions {"id":9,"version":3,"metadata":{"properties":{"a":"<b>"}},`+enum+`}`,
		`POST /subjects/old/versions {"id":5,`+array+`}`,
		`POST /subjects/:.eu:z%2Fz/versions {"id":2,"version":3,`+enum+`}`,
		`POST /subjects/:.eu:lists-value/versions {"id":1,`+array+`}`,
		"DELETE /mode", "DELETE /mode/:.eu:", "DELETE /subjects/old", "DELETE /subjects/z%2Fz",
		`PUT /config {"compatibility":"FULL","validateNewSchemas":false}`,
		`PUT /config/:.eu: {"compatibility":"FORWARD"}`,
		`PUT /config/names-value {"compatibility":"NONE","normalize":true}`, `PUT /mode/names-value {"mode":"READONLY"}`)
}

func TestCommandsFindBuiltInRegistry(t *testing.T) {
	s := startRegistryShell(t)
	s.seedRegistry()
	s.checkCommands(
		expect{line: "topic create names lists plain dlq -p 1", out: "created"},
		expect{line: "registry subject list", out: "names-value"},
		expect{line: "produce names --schema names-value", in: `"Ann"`, err: "1 record"},
		expect{line: "produce plain --schema names-value", in: `"Ann"`, err: "1 record"},
		expect{line: "produce lists --schema :.eu:lists-value", in: `["A"]`, err: "1 record"},
	)
	guid := uuid.MustParse(sampleGUID)
	if err := s.client().ProduceSync(t.Context(), &kgo.Record{
		Topic: "names", Value: []byte("\x06Bob"),
		Headers: []kgo.RecordHeader{{Key: "__value_schema_id", Value: append([]byte{1}, guid[:]...)}},
	}, &kgo.Record{
		Topic: "dlq", Value: []byte("\x00\x00\x00\x00\x01\x06Eve"),
		Headers: []kgo.RecordHeader{
			{Key: "__dlq.errors.group", Value: []byte("g")}, {Key: "__dlq.errors.topic", Value: []byte("names")},
			{Key: "__dlq.errors.offset", Value: []byte("0")},
		},
	}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	const encoded = "\x00\x00\x00\x00\x01\x06Ann"
	for args, want := range map[string]string{
		"names":                "\"Ann\"\n\"Bob\"\n",
		"names --raw":          encoded + "\n\x06Bob\n",
		"names -f %v":          encoded + "\x06Bob",
		"dlq":                  "\"Eve\"\n",
		"plain":                encoded + "\n",
		"plain -f %v --decode": `"Ann"`,
		"lists -f %v --decode": `["A"]`,
	} {
		if got := s.run("", strings.Fields("consume -e "+args)...); got != (commandResult{out: want}) {
			t.Errorf("consume %s: got %#v, want %q", args, got, want)
		}
	}
}

func TestRegistryImportResumes(t *testing.T) {
	source, destination := startRegistryShell(t), startRegistryShell(t)
	source.seedRegistry()
	command := "registry import --from " + source.cluster.RegistryURLs()[0]
	destination.checkCommands(expect{line: command + " --dry-run", out: "5 5 2 4 dry run", err: "read"})

	// Each run fails after one change of a version or configuration.
	var changes atomic.Int32
	target, _ := url.Parse(destination.cluster.RegistryURLs()[0])
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && !strings.HasPrefix(r.URL.Path, "/mode") && changes.Add(1)%2 == 0 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		(&httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) { p.SetURL(target) }}).ServeHTTP(w, r)
	}))
	defer proxy.Close()
	for range 9 {
		destination.checkCommands(expect{line: command + " -R " + proxy.URL, err: "again to resume", code: 1})
	}
	destination.checkCommands(expect{line: command, out: "5 0 0 2 verified", err: "read"})

	source.callRegistry("DELETE /mode/names-value", `POST /subjects/names-value/versions {"schema":"\"int\""}`,
		`PUT /mode/names-value {"mode":"READONLY"}`)
	destination.checkCommands(expect{line: command, out: "6 1 0 1 verified", err: "1 of 1 versions imported"})
	state := []string{
		"GET /schemas", "GET /config", "GET /config/:.eu:", "GET /config/names-value", "GET /mode",
		"GET /contexts/.eu/mode", "GET /mode/names-value",
	}
	if got, want := destination.callRegistry(state...), source.callRegistry(state...); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestRegistryImportRejectsConflicts(t *testing.T) {
	source, destination := startRegistryShell(t), startRegistryShell(t)
	source.seedRegistry()
	destination.callRegistry(`POST /subjects/other/versions {"schema":"\"int\""}`,
		`POST /subjects/old/versions {"schema":"\"int\""}`, `PUT /mode/:.eu: {"mode":"READONLY"}`)
	state := []string{"GET /schemas", "GET /config", "GET /mode"}
	before := destination.callRegistry(state...)
	for _, want := range []string{
		`ID 1 in context "." already identifies`, `"old" version 1 has a different schema`,
		"differs in the settings [compatibilityLevel validateNewSchemas]", `context ".eu" has the mode READONLY`,
	} {
		destination.checkCommands(expect{
			line: "registry import --from " + source.cluster.RegistryURLs()[0], err: want, code: 1,
		})
	}
	if after := destination.callRegistry(state...); after != before {
		t.Errorf("the destination changed from %s to %s", before, after)
	}
}

func TestRegistryImportCopiesUnusableVersions(t *testing.T) {
	source, destination := startRegistryShell(t), startRegistryShell(t)
	source.callRegistry(`PUT /mode {"mode":"IMPORT"}`, `POST /subjects/a/versions {"id":5,"schema":"{ ? }"}`,
		`POST /subjects/b/versions {"id":6,"schema":"\"R\"","references":[{"name":"R","subject":"r","version":1}]}`)
	command := "registry import --from " + source.cluster.RegistryURLs()[0]
	destination.checkCommands(expect{line: command, out: "2 2 0 0 verified", err: `warning: subject "a" version 1`})

	unrelated := startRegistryShell(t)
	unrelated.callRegistry(`POST /subjects/r/versions {"schema":"\"int\""}`)
	unrelated.checkCommands(expect{line: command, err: "exists only in the destination", code: 1})
}

func TestRegistryImportWithholdsCredentials(t *testing.T) {
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, _, _ := r.BasicAuth(); user != "reader" {
			t.Errorf("the source received %q", r.Header.Get("Authorization"))
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	defer source.Close()
	t.Setenv("TROUPE_X_FROM_USER_INFO", "reader:secret")
	startRegistryShell(t).checkCommands(expect{
		line: "registry import -X bearer.auth.token=private --from " + source.URL, err: "source: GET /contexts", code: 1,
	})
}

func TestRegistryImportProtectsUnlistedIDs(t *testing.T) {
	const registerLong = `POST /subjects/b/versions {"schema":"\"long\""}`
	source, destination := startRegistryShell(t), startRegistryShell(t)
	source.callRegistry(`POST /subjects/a/versions {"schema":"\"int\""}`)
	destination.callRegistry(registerLong, "DELETE /subjects/b")
	client, _ := sr.NewClient(sr.URLs(destination.cluster.RegistryURLs()...), sr.HTTPClient(http.DefaultClient))
	if _, err := client.DeleteSubject(t.Context(), "b", sr.HardDelete); err != nil {
		t.Fatal(err)
	}
	command := "registry import --from " + source.cluster.RegistryURLs()[0]
	destination.checkCommands(expect{line: command, err: "--reuse-ids; nothing was changed", code: 1},
		expect{line: command + " --reuse-ids", out: "verified", err: "read"})
	if got := destination.callRegistry(registerLong); strings.Contains(got, `"id":2,`) {
		t.Errorf("got %s, but the source can also assign ID 2", got)
	}
}
