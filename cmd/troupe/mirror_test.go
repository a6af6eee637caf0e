package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startMirrorProfiles starts clusters with the profiles old and new, and returns a client of new.
func startMirrorProfiles(t *testing.T) (destination adminClient) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	for _, name := range []string{"old", "new"} {
		b, ca := startSecureBroker(t, "")
		checkLine(t, fmt.Sprintf(
			"profile set %s security.protocol=SASL_SSL sasl.mechanism=PLAIN user=root pass=secret "+
				"tls.ca=%s brokers=%s admin.url=%s", name, ca, b.Addresses().Kafka[1].Advertised, b.Addresses().HTTP), "")
		destination = adminClient{address: "https://root:secret@" + b.Addresses().HTTP, caFile: ca}
	}
	return destination
}

// Both clusters use TLS, SASL and ACLs.
func TestMirrorCommands(t *testing.T) {
	longtest.Require(t)
	destination := startMirrorProfiles(t)
	await := func(line, want string) string {
		t.Helper()
		for deadline := polltest.Deadline(); ; <-time.After(50 * time.Millisecond) {
			out, err := runLine(line)
			if strings.Contains(out, "secret") || time.Now().After(deadline) {
				t.Fatalf("troupe %s: want %q and no password, got %v:\n%s", line, want, err, out)
			}
			if err == nil && strings.Contains(out, want) {
				t.Logf("troupe %s\n%s", line, out)
				return out
			}
		}
	}
	checkLine(t, "topic create orders --profile old", "")
	checkLine(t, "produce orders one --profile old", "")
	await("mirror check --source-profile old --scan", "orders")
	const create = "mirror create m --profile new --source-profile old"
	checkLine(t, create+" --source-opt pass=wrong", "rejected the credentials")
	checkLine(t, create+" --source-profile new", "another cluster")
	checkLine(t, create+" --topics (", "invalid pattern")
	checkLine(t, create+" --topics a,b", "instead of a comma")
	checkLine(t, create+" --sync-interval 1ns", "must be between")
	checkLine(t, create+" -X pass=wrong", "authentication failed")
	checkLine(t, create+" -X security.protocol=PLAINTEXT --address 192.0.2.1:1", "contains credentials")
	await(create+" --topics ord.* -X security.protocol=SSL -X user= -X pass=", "created") // uses the local token
	await("mirror status m --profile new -o json", "copying")
	for path, want := range map[string]string{"/metrics": "troupe_mirror_lag_seconds{",
		"/console/mirrors": "orders-0"} {
		body, err := destination.requestBytes(t.Context(), http.MethodGet, path, nil)
		if err != nil || !strings.Contains(string(body), want) || strings.Contains(string(body), "secret") {
			t.Errorf("%s: want %q and no password, got %v:\n%s", path, want, err, body)
		}
	}
	checkLine(t, "mirror delete m --profile new --yes", "read-only topics")
	await("mirror pause m --profile new", "paused")
	await("mirror update m --profile new --source-profile old --bytes-per-second 100000", "updated")
	await("mirror update m --profile new --exclude-groups test.* --start-time 2001-09-09T01:46:40Z "+
		"--replication-factor 1 --topic-config retention.ms=-1", "updated")
	for _, want := range []string{
		`"exclude_groups": "test.*"`, `"start_time_ms": 1000000000000`, `"replication_factor": 1`,
		`"retention.ms": "-1"`, `"bytes_per_second": 100000`,
	} {
		await("mirror status m --profile new -o json", want)
	}
	await("mirror resume m --profile new", "resumed")
	await("mirror recopy m --profile new --topic orders --partition 0 --yes", "orders-0")
	await("mirror status m --profile new -o json", `"end": 1`)
	await("mirror promote m --profile new --quiet-period 0 --accept acls --dry-run", "ready") // The topic has no ACLs.
	await("mirror failover m --profile new --dry-run", "possible loss")
	await("mirror list --profile new", "running")
	await("mirror promote m --profile new --quiet-period 0 --accept acls --yes", "promoted")
	await("mirror verify m --profile new --source-profile old", "no difference")

	report := await("mirror status m --profile new -o json", "ord.*")
	if err := os.WriteFile("cutover.json", []byte(report), 0o600); err != nil {
		t.Fatal(err)
	}
	checkLine(t, "produce orders late --profile old", "")
	checkLine(t, "mirror verify m --profile new --source-profile old", "offsets after the cutover")
	const back = " back --profile old --source-profile new --cutover cutover.json --yes"
	checkLine(t, "mirror reverse"+back, "has diverged")
	await("mirror failback --save-to saved"+back, "1 partition had diverged")
	await("mirror status back --profile old", "copying")
	await("mirror failover back --profile old --accept-data-loss", "promoted")
	await("mirror delete m --profile new --yes", "deleted")
}

func TestMirrorOfSourceWithACLsRequiresChoice(t *testing.T) {
	destination := startMirrorProfiles(t)
	const between = " --profile new --source-profile old"
	checkLine(t, "mirror create without-acls"+between, "")
	checkLine(t, "mirror create hidden --source-opt user=guest"+between, "the source may have ACLs")

	checkLine(t, "acl create --profile old --allow alice --operation read --topic orders", "")
	checkLine(t, "mirror create m"+between, "the source has ACLs: specify --acls")
	checkLine(t, "mirror status m --profile new", `"m"`)
	checkLine(t, "mirror create dropped --acls=false"+between, "")
	checkLine(t, "mirror create m --acls"+between, "")

	// An update through the API that omits the option must not disable it.
	api := mirrorClient{&destination}
	update := adminapi.MirrorDefinition{Options: &adminapi.MirrorOptions{Topics: "orders"}}
	if err := api.post(t.Context(), "update", "m", update, &struct{}{}); err != nil {
		t.Fatal(err)
	}
	if status, err := api.Status(t.Context(), "m"); err != nil || !status.Options.ACLs {
		t.Errorf("after the update: got options %+v (%v), want ACLs", status.Options, err)
	}
}

func TestCAWithCRLIsRejected(t *testing.T) {
	const crl = "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n"
	b, caFile := startSecureBroker(t, "")
	ca, err := os.ReadFile(caFile)
	bundle := filepath.Join(t.TempDir(), "bundle.pem")
	if err := errors.Join(err, os.WriteFile(bundle, append(ca, crl...), 0o600)); err != nil {
		t.Fatal(err)
	}

	address := "https://root:secret@" + b.Addresses().HTTP
	checkLine(t, "mirror list --address "+address+" --ca "+bundle, "does not support CRLs")

	from := metadata.MirrorSource{Brokers: []string{b.Addresses().Kafka[1].Advertised}, TLS: true, CA: string(ca) + crl}
	err = mirrorClient{&adminClient{address: address, caFile: caFile}}.Create(t.Context(), "m",
		mirror.Definition{Source: &from, Options: &metadata.MirrorOptions{Topics: ".*"}})
	if err == nil || !strings.Contains(err.Error(), "does not support CRLs") {
		t.Errorf("create a mirror: got %v, want an error about the CRL", err)
	}
}

func TestMirrorClientRetriesAtRateLimit(t *testing.T) {
	var requests atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		fmt.Fprint(w, "{}")
	}))
	defer s.Close()
	checkLine(t, "mirror pause m --address "+s.URL, "")
}

func TestMirrorAttachSendsOneRequest(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	var requests atomic.Int32
	node := http.NewServeMux()
	node.HandleFunc("POST /admin/mirror/attach-topics", func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, "{}")
	})
	server := httptest.NewServer(node)
	t.Cleanup(server.Close)

	err := mirrorClient{&adminClient{address: server.URL}}.Attach(t.Context(), "m", make([]mirror.Attachment, 3)...)

	if err != nil || requests.Load() != 1 {
		t.Errorf("got %d requests and %v, want 1", requests.Load(), err)
	}
}
