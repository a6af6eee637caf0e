package e2e

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"go.yaml.in/yaml/v3"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// secretMarker occurs in every secret that the test chooses, and nowhere else.
const secretMarker = "pLaNtEd"

// capturedOutput collects a node's output, keyed by source.
type capturedOutput struct {
	mu  sync.Mutex
	all map[string]string
}

func (o *capturedOutput) add(source, text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.all[source] += text
}

// ServeHTTP captures OTLP traces and metrics.
func (o *capturedOutput) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	o.add(r.URL.Path, string(body))
	w.Header().Set("Content-Type", "application/x-protobuf")
}

// checkNoSecrets fails the test for each source that contains a secret or is empty.
func (o *capturedOutput) checkNoSecrets(t *testing.T, secrets ...string) {
	t.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	for source, text := range o.all {
		if text == "" {
			t.Errorf("no output captured from %s", source)
		}
		for _, secret := range secrets {
			if at := strings.Index(text, secret); at >= 0 {
				t.Errorf("%s exposes a secret: …%q…", source, text[max(at-200, 0):min(at+100, len(text))])
			}
		}
	}
}

// encodingsOf returns common textual encodings of secret.
func encodingsOf(secret []byte) []string {
	return []string{
		string(secret), base64.RawStdEncoding.EncodeToString(secret), base64.RawURLEncoding.EncodeToString(secret),
		hex.EncodeToString(secret), fmt.Sprintf("%X", secret), strings.Trim(fmt.Sprint(secret), "[]"),
		strings.Trim(fmt.Sprintf("%q", secret), `"`),
	}
}

// writeConfigWithSecrets writes a node configuration with many kinds of secrets. It returns the
// path and one line of each private key.
func writeConfigWithSecrets(
	t *testing.T, dir, collector string, tokens *oauthserver.Issuer,
) (file string, keys []string) {
	t.Helper()
	a, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}

	issue := func() (chain, key string) {
		t.Helper()
		c, k, err := a.Issue(certs.Request{
			Name:  "broker",
			Hosts: []string{"127.0.0.1"},
			URI:   certs.Member{Cluster: "here", Node: 1}.URI().String(),
		})
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, strings.Split(string(k), "\n")[1])
		return string(c), string(k)
	}

	write := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	const jaas = `org.apache.kafka.common.security.plain.PlainLoginModule required user_%s="` + secretMarker + `";`
	authority, _ := a.PEM()
	chain, key := issue()
	listenersChain, listenersKey := issue()
	peersChain, peersKey := issue()
	all := map[string]string{
		"admin.token":         secretMarker + "-token",
		configdef.TokenSecret: secretMarker + "-key",

		"sasl.enabled.mechanisms":         "PLAIN,SCRAM-SHA-256,OAUTHBEARER",
		"sasl.jaas.config":                fmt.Sprintf(jaas, "dave"),
		"sasl.plain.users.file":           write("users", "bob:"+secretMarker+"\n"),
		"sasl.scram.bootstrap.users.file": write("first", "root:"+secretMarker+"\n"),

		"listener.name.sasl_plaintext.plain.sasl.jaas.config": fmt.Sprintf(jaas, "alice"),
		"connection.failed.authentication.delay.ms":           "0",

		"ssl.keystore.type":              "PEM",
		"ssl.keystore.certificate.chain": chain,
		"ssl.keystore.key":               key,
		"ssl.keystore.password":          secretMarker,
		"ssl.key.password":               secretMarker,

		"listener.name.ssl.ssl.keystore.certificate.chain": listenersChain,
		"listener.name.ssl.ssl.keystore.key":               listenersKey,
		"listener.name.ssl.ssl.key.password":               secretMarker,

		"peer.tls.certificate": write("peer.pem", peersKey+peersChain),
		"peer.tls.ca":          write("ca.crt", string(authority)),

		"authorizer.class.name": configdef.StandardAuthorizer,
		"super.users":           "User:ANONYMOUS;User:alice",

		// Enable every output that could expose a secret.
		"audit.log":                filepath.Join(dir, "audit"),
		"audit.allowed.operations": "all",
		"log.level":                "debug",
		"otlp.endpoint":            collector,
		"otlp.protocol":            "http",
		"otlp.metrics.interval":    "100ms",
		"trace.ratio":              "1",
	}
	maps.Copy(all, tokens.Settings())

	text, err := yaml.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return write("troupe.yaml", string(text)), keys
}

// saslListener is the address of a SASL listener.
type saslListener string

func (l saslListener) client(t *testing.T, mechanism sasl.Mechanism) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(string(l)), kgo.SASL(mechanism), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// mustAuthenticate retries until authentication succeeds, because initial users and issuer keys
// load asynchronously.
func (l saslListener) mustAuthenticate(t *testing.T, mechanism sasl.Mechanism) *kadm.Client {
	t.Helper()
	client := l.client(t, mechanism)
	polltest.Eventually(t, "a login by "+mechanism.Name(), client.Ping)
	return kadm.NewClient(client)
}

// mustReject checks that authentication fails and returns the error text.
func (l saslListener) mustReject(t *testing.T, mechanism sasl.Mechanism) string {
	t.Helper()
	err := l.client(t, mechanism).Ping(polltest.Context(t))
	if err == nil {
		t.Errorf("%s accepted invalid credentials", mechanism.Name())
	}
	return fmt.Sprintln(err)
}

// usePasswords triggers successful and failed password logins and an authorization failure.
func usePasswords(t *testing.T, d saslListener, output *capturedOutput) {
	t.Helper()
	d.mustAuthenticate(t, scram.Auth{User: "root", Pass: secretMarker}.AsSha256Mechanism())
	bob := d.mustAuthenticate(t, plain.Auth{User: "bob", Pass: secretMarker}.AsMechanism())
	_, err := bob.CreateTopic(polltest.Context(t), 1, 1, nil, "bobs")
	if !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("create topic without ACLs: got %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}

	for _, user := range []string{"root", "mallory"} {
		output.add("authentication error",
			d.mustReject(t, plain.Auth{User: user, Pass: secretMarker + "-wrong"}.AsMechanism()))
		output.add("authentication error",
			d.mustReject(t, scram.Auth{User: user, Pass: secretMarker + "-wrong"}.AsSha256Mechanism()))
	}
}

// useBearers authenticates with valid, forged and malformed OAuth tokens. It returns the
// signatures, which are the secret parts.
func useBearers(t *testing.T, d saslListener, output *capturedOutput, tokens *oauthserver.Issuer) []string {
	t.Helper()
	right := strings.Split(tokens.Token("erin"), ".")
	other := strings.Split(tokens.Token("frank"), ".")
	d.mustAuthenticate(t, oauth.Auth{Token: strings.Join(right, ".")}.AsMechanism())

	for _, wrong := range []string{right[0] + "." + right[1] + "." + other[2], secretMarker} {
		output.add("authentication error", d.mustReject(t, oauth.Auth{Token: wrong}.AsMechanism()))
	}
	return []string{right[2], other[2]}
}

// useDelegation creates, uses, misuses, describes and renews a delegation token. The token stays
// active so that later checks can detect leaks.
func useDelegation(t *testing.T, d saslListener, output *capturedOutput) kadm.DelegationToken {
	t.Helper()
	ctx := polltest.Context(t)
	alice := d.mustAuthenticate(t, plain.Auth{User: "alice", Pass: secretMarker}.AsMechanism())
	token, err := alice.CreateDelegationToken(ctx, kadm.CreateDelegationToken{MaxLifetime: time.Hour})
	if err != nil {
		t.Fatalf("create delegation token: %v", err)
	}

	password := base64.StdEncoding.EncodeToString(token.HMAC)
	d.mustAuthenticate(t, scram.Auth{User: token.TokenID, Pass: password, IsToken: true}.AsSha256Mechanism())
	output.add("authentication error", d.mustReject(t, plain.Auth{User: token.TokenID, Pass: password}.AsMechanism()))

	if _, err := alice.DescribeDelegationTokens(ctx); err != nil {
		t.Errorf("describe delegation tokens: %v", err)
	}
	if _, err := alice.RenewDelegationToken(ctx, token.HMAC, time.Hour); err != nil {
		t.Errorf("renew delegation token: %v", err)
	}
	return token
}

// useHTTP sends a password and admin tokens to the HTTP API and returns the encoded Basic
// credentials.
func useHTTP(t *testing.T, n *cluster.Node, output *capturedOutput) string {
	t.Helper()
	basic := base64.StdEncoding.EncodeToString([]byte("root:" + secretMarker))
	for authorization, wantStatus := range map[string]int{
		"Basic " + basic:                    http.StatusForbidden,
		"Bearer " + secretMarker + "-token": http.StatusOK,
		"Bearer " + secretMarker:            http.StatusUnauthorized,
	} {
		r, err := http.NewRequestWithContext(polltest.Context(t), http.MethodGet,
			"http://"+n.MetricsAddr()+"/admin/node", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", authorization)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		body, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil {
			t.Errorf("%s: read the response: %v", authorization, err)
		}
		checkEqual(t, "status for "+authorization, resp.StatusCode, wantStatus)
		output.add("HTTP response", fmt.Sprint(resp.Header, string(body)))
	}
	return basic
}

// getWithAdminToken returns the body of a page. It sends Basic credentials, which the console also
// accepts.
func getWithAdminToken(ctx context.Context, n *cluster.Node, path string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.MetricsAddr()+path, nil)
	if err != nil {
		return nil, err
	}
	r.SetBasicAuth("admin.token", secretMarker+"-token")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

// useAdminAPIs sets a password, produces a record and returns the broker's DescribeConfigs output.
func useAdminAPIs(t *testing.T, n *cluster.Node) string {
	t.Helper()
	ctx := polltest.Context(t)
	admin := kadm.NewClient(n.Client())

	set := []kadm.UpsertSCRAM{{User: "carol", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: secretMarker}}
	altered, err := admin.AlterUserSCRAMs(ctx, nil, set)
	if err := errors.Join(err, altered.Error()); err != nil {
		t.Errorf("set a SCRAM password: %v", err)
	}

	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "orders"); err != nil {
		t.Errorf("create topic: %v", err)
	}
	produce(t, n.Client(), &kgo.Record{Topic: "orders", Value: []byte("x")})

	configs, err := admin.DescribeBrokerConfigs(ctx, n.ID)
	if err != nil {
		t.Fatalf("describe broker configuration: %v", err)
	}

	var all strings.Builder
	for _, c := range configs[0].Configs {
		fmt.Fprintln(&all, c.Key, c.MaybeValue())
	}
	return all.String()
}

// readTree returns the contents of a file, or the concatenated files under a directory.
func readTree(t *testing.T, path string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(path, func(file string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := os.ReadFile(file)
		all.Write(text)
		return err
	})

	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

// diagnosticPaths lists the HTTP endpoints that expose node state.
var diagnosticPaths = []string{
	"/metrics", "/admin/node", "/admin/status", "/admin/connections", "/debug/stages",
	"/debug/pprof/goroutine?debug=2",
	"/debug/storage", "/console/", "/console/access", "/console/nodes/1",
}

// Passwords, keys and tokens must not appear in logs, metrics, traces, HTTP pages, configuration
// output or the data directory.
func TestSecretsNeverExposed(t *testing.T) {
	longtest.Require(t)
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "authorization="+secretMarker)

	output := &capturedOutput{all: make(map[string]string)}
	collector := httptest.NewServer(output)
	defer collector.Close()

	// Configure a node with every kind of secret.
	c := newCluster(t, 1, cluster.NoVerify())
	skipUnlessTroupe(t, c)
	n := c.Node(1)
	dir := t.TempDir()
	port := cluster.FreeRange(t, 2)
	tokens := oauthserver.Start(t)
	file, keys := writeConfigWithSecrets(t, dir, collector.URL, tokens)
	listeners := fmt.Sprintf("PLAINTEXT://%s,SASL_PLAINTEXT://127.0.0.1:%d,SSL://127.0.0.1:%d", n.Addr(), port, port+1)
	args := []string{"--config", file, "--listeners", listeners, "--advertised.listeners", listeners}

	checked, err := n.Troupe(append([]string{"server", "--check-config"}, args...)...)
	if err != nil {
		t.Fatalf("--check-config: %v: %s", err, checked)
	}
	output.add("--check-config", checked)

	// Use the secrets, both correctly and incorrectly.
	n.Args(args...)
	n.Start()
	c.WaitReady()
	d := saslListener(fmt.Sprint("127.0.0.1:", port))
	usePasswords(t, d, output)
	bearers := useBearers(t, d, output, tokens)
	delegated := useDelegation(t, d, output)
	basic := useHTTP(t, n, output)
	output.add("DescribeConfigs", useAdminAPIs(t, n))

	for _, path := range diagnosticPaths {
		polltest.Eventually(t, path, func(ctx context.Context) error {
			body, err := getWithAdminToken(ctx, n, path)
			output.add(path, string(body))
			return err
		})
	}

	// The data directory must be searchable, or the absence of secrets would mean nothing.
	n.Stop()
	stored := readTree(t, n.Data())
	for _, name := range []string{"carol", delegated.TokenID} {
		if !strings.Contains(stored, name) {
			t.Errorf("%q not found in the data directory, so the search cannot detect secrets", name)
		}
	}
	output.add("the data directory", stored)

	verified, err := n.Troupe("storage", "verify", "--dir", n.Data())
	if err != nil {
		t.Errorf("storage verify: %v: %s", err, verified)
	}
	output.add("storage verify", verified)

	output.add("the log", readTree(t, n.Log()))
	output.add("the audit log", readTree(t, filepath.Join(dir, "audit")))

	// Register the OTLP sources, so that the check fails if the node exported nothing.
	output.add("/v1/traces", "")
	output.add("/v1/metrics", "")
	output.checkNoSecrets(t, slices.Concat(encodingsOf([]byte(secretMarker)), encodingsOf(delegated.HMAC), keys,
		bearers, []string{basic})...)
}
