package broker_test

import (
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// Registration in the console follows the rules of the REST API.
func TestConsoleRegistersSchemaVersion(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audit.log")
	b, options := startSecuredBroker(t, func(c *broker.Config) {
		hooksOf(c).Registry = registryhook.New("127.0.0.1:0")
		hooksOf(c).Audit = audit.Options{File: file, Allowed: []authz.Operation{authz.Write}}
	})
	client := newSuperUserClient(t, options, "orders")
	registry, err := sr.NewClient(sr.URLs(b.Addresses().RegistryURL), sr.BasicAuth("admin", "secret"),
		sr.HTTPClient(http.DefaultClient))
	if err != nil {
		t.Fatal(err)
	}
	const subject, path = "orders-value", "/console/subject/register?name=orders-value"
	if _, err := registry.CreateSchema(t.Context(), subject, sr.Schema{Schema: `"int"`}); err != nil {
		t.Fatal(err)
	}
	submit := func(path, text string, change func(*http.Request), want int, wantVersions ...int) string {
		t.Helper()
		code, location := submitForm(t, b, "alice", path, url.Values{"name": {subject}, "schema": {text}}, change)
		versions, err := registry.SubjectVersions(t.Context(), subject)
		if code != want || !slices.Equal(versions, wantVersions) {
			t.Errorf("%.40q: got status %d and versions %v (%v), want %d and %v",
				text, code, versions, err, want, wantVersions)
		}
		return location
	}

	allowAlice(t, client, kadm.OpRead)
	submit(path, `"long"`, nil, http.StatusForbidden, 1)
	allowAlice(t, client, kadm.OpWrite)
	submit(path, `"long"`, crossSite, http.StatusForbidden, 1)
	submit(path, `"string"`, nil, http.StatusConflict, 1)
	submit(path, "", nil, http.StatusUnprocessableEntity, 1)
	submit(path, `{"type": "long", "doc": "`+"\xff"+`"}`, nil, http.StatusBadRequest, 1)
	submit(strings.Replace(path, "register", "check", 1), `"long"`, nil, http.StatusOK, 1)
	for range 2 { // A repeated submission adds no version.
		location := submit(path, `"long"`, nil, http.StatusSeeOther, 1, 2)
		_, page := getAsUser(t, b, "alice", "secret", location)
		checkContains(t, page, "Version 2 ", "<ins>+ &#34;long")
	}

	if err := registry.SetMode(t.Context(), sr.ModeReadOnly, subject)[0].Err; err != nil {
		t.Fatal(err)
	}
	_, page := getAsUser(t, b, "alice", "secret", path)
	checkContains(t, page, "is READONLY", " disabled>Register")
	submit(path, `"double"`, nil, http.StatusUnprocessableEntity, 1, 2)
	stopBrokers(t, b) // flushes the audit log
	checkAliceAudited(t, file, "Write")
}

// A serializer finds a version from the console with the references of the previous version.
func TestConsoleRegistersUnchangedReferences(t *testing.T) {
	b, _ := startConsoleBrokerWith(t, func(c *broker.Config) { hooksOf(c).Registry = registryhook.New("127.0.0.1:0") })
	registry, err := sr.NewClient(sr.URLs(b.Addresses().RegistryURL), sr.HTTPClient(http.DefaultClient))
	if err != nil {
		t.Fatal(err)
	}
	for _, prefix := range []string{"", ":.staging:"} {
		id := sr.Schema{Schema: `{"type": "fixed", "name": "ID", "size": 1}`}
		if _, err := registry.CreateSchema(t.Context(), prefix+"id", id); err != nil {
			t.Fatal(err)
		}
		subject := prefix + "order"
		order := sr.Schema{Schema: `["ID"]`, References: []sr.SchemaReference{{Name: "ID", Subject: "id", Version: 1}}}
		if _, err := registry.CreateSchema(t.Context(), subject, order); err != nil {
			t.Fatal(err)
		}
		order.Schema = `["ID", "null"]`
		code, location := submitForm(t, b, "", "/console/subject/register?name="+subject,
			url.Values{"name": {subject}, "schema": {order.Schema}}, nil)
		if found, err := registry.LookupSchema(t.Context(), subject, order); err != nil || found.Version != 2 {
			t.Fatalf("%s: got status %d, then %+v and %v, want version 2", subject, code, found, err)
		}
		checkContains(t, getPage(t, b, location), ">"+prefix+"id version 1<")
	}
}
