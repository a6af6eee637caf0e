package schema

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

func TestClientAcceptsUppercaseScheme(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "[]")
	}))
	defer server.Close()
	c, err := NewClient(Options{URL: strings.ToUpper(server.URL), TLS: &tls.Config{InsecureSkipVerify: true}}, 1<<10)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Subjects(t.Context()); err != nil {
		t.Error(err)
	}
}

// The console displays registry errors to users who must not see the node's credentials.
func TestErrorResponsesAreRedacted(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, password, _ := r.BasicAuth()
		respErr := "rejected " + r.Header.Get("Authorization") + " " + name + " " + password
		w.WriteHeader(http.StatusUnauthorized)
		if strings.HasSuffix(r.URL.Path, "/1") {
			json.NewEncoder(w).Encode(map[string]any{"error_code": 401, "message": respErr})
		} else {
			io.WriteString(w, respErr)
		}
	}))
	defer server.Close()
	for want, o := range map[string]Options{
		"rejected Bearer ***  ":        {URL: server.URL, Token: "hunter<2"},
		"rejected Basic *** alice ***": {URL: server.URL, Login: "alice:hunter<2"},
		"rejected Basic *** bob ***":   {URL: strings.Replace(server.URL, "//", "//bob:hunter2@", 1)},
		"rejected Basic *** *** ":      {URL: strings.Replace(server.URL, "//", "//hunter2@", 1)},
	} {
		r, err := New(o)
		if err != nil {
			t.Fatal(err)
		}
		for id, want := range map[int]string{1: want, 2: "Unauthorized"} {
			if _, err := decodeValue(t.Context(), r, recordcodec.NewIdentifier(id)); err == nil ||
				!strings.HasSuffix(err.Error(), "401: "+want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		r.Close()
	}
}

func TestClientLimitsJSONValues(t *testing.T) {
	for body, rejected := range map[string]bool{
		`{"schema": "\\", "ruleSet": {"domainRules": [` + strings.Repeat("{},", 100) + `{}]}}`: true,
		`{"references": [` + strings.Repeat("0,", 100) + `0]}`:                                 true,
		`{"schema": "\"` + strings.Repeat(",", 900) + `"}`:                                     false,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, body)
		}))
		c, err := NewClient(Options{URL: server.URL}, 1<<10)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.SchemaByID(t.Context(), 1); errors.As(err, new(*http.MaxBytesError)) != rejected ||
			!rejected && err != nil {
			t.Errorf("%.40s: %v", body, err)
		}
		c.Close()
		server.Close()
	}
}
