package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// runLine runs a command line and returns its combined output.
func runLine(line string) (string, error) {
	c, out := rootCommand(), &strings.Builder{}
	c.SetOut(out)
	c.SetErr(out)
	_, err := run(c, strings.Fields(line))
	return out.String(), err
}

// checkLine runs a command line. wantErr is a substring of the expected error, or empty for success.
func checkLine(t *testing.T, line, wantErr string) {
	t.Helper()
	if _, err := runLine(line); (err == nil) != (wantErr == "") ||
		err != nil && !strings.Contains(err.Error(), wantErr) {
		t.Errorf("troupe %s: got error %v, want %q", line, err, wantErr)
	}
}

// One profile serves the Kafka protocol and the admin API, and both classify failures alike.
func TestProfileAppliesToBothProtocols(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	b, ca := startSecureBroker(t, "")
	plaintext, secure := b.Addresses().Kafka[0].Advertised, b.Addresses().Kafka[1].Advertised
	admin := b.Addresses().HTTP
	t.Chdir(filepath.Dir(ca))
	if err := os.WriteFile("password", []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	checkLine(t, "profile set p security.protocol=SASL_SSL sasl.mechanism=PLAIN user=root tls.ca=ca.pem "+
		"sasl.password.file=password brokers="+secure+" admin.url=127.0.0.1:1,"+admin, "")
	t.Chdir(t.TempDir())
	for _, command := range []string{"acl list", "cluster maintenance off 1"} {
		for flags, want := range map[string]string{
			"":                               "",
			"-X pass=wrong":                  "authentication failed at",
			"-X tls.ca=":                     "TLS handshake with",
			"--bootstrap-server 127.0.0.1:1": "network error",
		} {
			checkLine(t, command+" --profile p "+flags, want)
		}
	}
	for line, want := range map[string]string{
		"cluster moves --profile p -X user=guest":                  "authorization failed at",
		"topic create t --profile p -X user=guest":                 "TOPIC_AUTHORIZATION_FAILED",
		"acl list --profile p -X sasl.password.file=":              `no password for user "root"`,
		"acl list --profile p -X security.protocol=SSL":            "authentication required at",
		"acl list --profile p -X security.protocol=SASL_PLAINTEXT": "connected without TLS",
		"acl list --profile p -b " + plaintext:                     "connected with TLS",
		"cluster ready --profile p":                                "network error", // must not check another node
		"cluster maintenance off 1 --address " + admin:             "",              // uses HTTPS and the local token
		"cluster moves --address http://" + admin:                  "requires TLS",
	} {
		checkLine(t, line, want)
	}
}

func TestAdminCredentialsRequireSafeConnection(t *testing.T) {
	password, token := cli.AdminSettings{User: "u", Password: "p"}, cli.AdminSettings{Token: "t"}
	tlsPassword := cli.AdminSettings{User: "u", Password: "p", ExpectTLS: true}
	for _, test := range []struct {
		settings cli.AdminSettings
		address  string
		wantSent bool
	}{
		{password, "remote:1", false}, {password, "http://remote:1", false}, {password, "https://remote:1", true},
		{password, "localhost:1", true}, {password, "https://other:secret@remote:1", false},
		{tlsPassword, "remote:1", true}, {tlsPassword, "http://localhost:1", false},
		{token, "remote:1", false}, {token, "http://remote:1", true}, {token, "[::1]:1", true},
	} {
		e, err := newAdminEndpoint(test.settings, test.address, 0)
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		if e.addCredentials(r); (r.Header.Get("Authorization") != "") != test.wantSent {
			t.Errorf("%+v: got headers %v", test, r.Header)
		}
	}
}
