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
	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// planted is in every secret that these tests may choose, and in nothing else.
const planted = "pLaNtEd"

// shown is what a node has said of itself, by where it said it.
type shown struct {
	mu  sync.Mutex
	all map[string]string
}

func (s *shown) add(where, what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[where] += what
}

// ServeHTTP takes traces and metrics as a collector does.
func (s *shown) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.add(r.URL.Path, string(body))
	w.Header().Set("Content-Type", "application/x-protobuf")
}

// hides fails the test for every place where one of the secrets is, or where nothing is.
func (s *shown) hides(t *testing.T, secrets ...string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for where, what := range s.all {
		if what == "" {
			t.Errorf("%s shows nothing", where)
		}
		for _, secret := range secrets {
			if at := strings.Index(what, secret); at >= 0 {
				t.Errorf("%s shows a secret: …%q…", where, what[max(at-200, 0):min(at+100, len(what))])
			}
		}
	}
}

// spellings are the ways in which a program prints bytes.
func spellings(secret []byte) []string {
	return []string{
		string(secret), base64.RawStdEncoding.EncodeToString(secret), base64.RawURLEncoding.EncodeToString(secret),
		hex.EncodeToString(secret), fmt.Sprintf("%X", secret), strings.Trim(fmt.Sprint(secret), "[]"), strings.Trim(fmt.Sprintf("%q", secret), `"`),
	}
}

// secretive writes the configuration of a node full of secrets, and returns a line of each of its
// private keys.
func secretive(t *testing.T, dir, collector string, tokens *oauthserver.Issuer) (file string, keys []string) {
	t.Helper()
	a, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	issue := func() (chain, key string) {
		t.Helper()
		c, k, err := a.Issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1"}, URI: certs.Member{Cluster: "here", Node: 1}.URI().String()})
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
	const jaas = `org.apache.kafka.common.security.plain.PlainLoginModule required user_%s="` + planted + `";`
	authority, _ := a.PEM()
	chain, key := issue()
	listenersChain, listenersKey := issue()
	peersChain, peersKey := issue()
	all := map[string]string{
		"admin.token": planted + "-token", configdef.TokenSecret: planted + "-key",
		"sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,OAUTHBEARER", "connection.failed.authentication.delay.ms": "0",
		"sasl.jaas.config": fmt.Sprintf(jaas, "dave"), "listener.name.sasl_plaintext.plain.sasl.jaas.config": fmt.Sprintf(jaas, "alice"),
		"sasl.plain.users.file": write("users", "bob:"+planted+"\n"), "sasl.scram.first.users.file": write("first", "root:"+planted+"\n"),
		"ssl.keystore.type": "PEM", "ssl.keystore.certificate.chain": chain, "ssl.keystore.key": key, "ssl.keystore.password": planted, "ssl.key.password": planted,
		"listener.name.ssl.ssl.keystore.certificate.chain": listenersChain, "listener.name.ssl.ssl.keystore.key": listenersKey, "listener.name.ssl.ssl.key.password": planted,
		"peer.tls.certificate": write("peer.pem", peersKey+peersChain), "peer.tls.ca": write("ca.crt", string(authority)),
		"authorizer.class.name": configdef.StandardAuthorizer, "super.users": "User:ANONYMOUS;User:alice",
		"audit.log": filepath.Join(dir, "audit"), "audit.allowed.operations": "all", "log.level": "debug",
		"otlp.endpoint": collector, "otlp.protocol": "http", "otlp.metrics.interval": "100ms", "trace.ratio": "1",
	}
	maps.Copy(all, tokens.Settings())
	text, err := yaml.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return write("troupe.yaml", string(text)), keys
}

// door is the address of a listener at which clients log in.
type door string

func (d door) client(t *testing.T, by sasl.Mechanism) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(string(d)), kgo.SASL(by), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// admits waits until somebody gets in: first users and the keys of an issuer take a moment.
func (d door) admits(t *testing.T, by sasl.Mechanism) *kadm.Client {
	t.Helper()
	client := d.client(t, by)
	cluster.Eventually(t, time.Minute, "a login by "+by.Name(), client.Ping)
	return kadm.NewClient(client)
}

// refuses returns what somebody is told who must not get in.
func (d door) refuses(t *testing.T, by sasl.Mechanism) string {
	t.Helper()
	err := d.client(t, by).Ping(within(t, time.Minute))
	if err == nil {
		t.Errorf("%s lets in who is wrong", by.Name())
	}
	return fmt.Sprintln(err)
}

// usePasswords has clients log in by passwords, well and badly, and be denied something.
func usePasswords(t *testing.T, d door, said *shown) {
	t.Helper()
	d.admits(t, scram.Auth{User: "root", Pass: planted}.AsSha256Mechanism())
	bob := d.admits(t, plain.Auth{User: "bob", Pass: planted}.AsMechanism())
	if _, err := bob.CreateTopic(within(t, time.Minute), 1, 1, nil, "bobs"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("who has no rights creates a topic: %v", err)
	}
	for _, user := range []string{"root", "mallory"} {
		said.add("a refusal", d.refuses(t, plain.Auth{User: user, Pass: planted + "-wrong"}.AsMechanism()))
		said.add("a refusal", d.refuses(t, scram.Auth{User: user, Pass: planted + "-wrong"}.AsSha256Mechanism()))
	}
}

// useBearers has clients log in by an issuer's token, and fail to by one that is forged and by one
// that is none. It returns the signatures, which are what is secret of tokens.
func useBearers(t *testing.T, d door, said *shown, tokens *oauthserver.Issuer) []string {
	t.Helper()
	right, other := strings.Split(tokens.Token("erin"), "."), strings.Split(tokens.Token("frank"), ".")
	d.admits(t, oauth.Auth{Token: strings.Join(right, ".")}.AsMechanism())
	for _, wrong := range []string{right[0] + "." + right[1] + "." + other[2], planted} {
		said.add("a refusal", d.refuses(t, oauth.Auth{Token: wrong}.AsMechanism()))
	}
	return []string{right[2], other[2]}
}

// useDelegation has a delegation token made, used well and badly, described and renewed. It is left
// to be shown, if anything would.
func useDelegation(t *testing.T, d door, said *shown) kadm.DelegationToken {
	t.Helper()
	ctx, alice := within(t, time.Minute), d.admits(t, plain.Auth{User: "alice", Pass: planted}.AsMechanism())
	token, err := alice.CreateDelegationToken(ctx, kadm.CreateDelegationToken{MaxLifetime: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	password := base64.StdEncoding.EncodeToString(token.HMAC)
	d.admits(t, scram.Auth{User: token.TokenID, Pass: password, IsToken: true}.AsSha256Mechanism())
	said.add("a refusal", d.refuses(t, plain.Auth{User: token.TokenID, Pass: password}.AsMechanism()))
	if _, err := alice.DescribeDelegationTokens(ctx); err != nil {
		t.Error(err)
	}
	if _, err := alice.RenewDelegationToken(ctx, token.HMAC, time.Hour); err != nil {
		t.Error(err)
	}
	return token
}

// useHTTP has a password and the token of operators borne to a page, and returns the password as it
// is written there.
func useHTTP(t *testing.T, n *cluster.Node, said *shown) string {
	t.Helper()
	basic := base64.StdEncoding.EncodeToString([]byte("root:" + planted))
	for bears, code := range map[string]int{"Basic " + basic: 403, "Bearer " + planted + "-token": 200, "Bearer " + planted: 401} {
		r, err := http.NewRequestWithContext(within(t, time.Minute), http.MethodGet, "http://"+n.MetricsAddr()+"/statusz", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", bears)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != code {
			t.Errorf("%s is answered %s, want %d: %v", bears, resp.Status, code, err)
		}
		said.add("an answer over HTTP", fmt.Sprint(resp.Header, string(body)))
	}
	return basic
}

// administer sets a password and writes a record, and returns what clients are told of the node's
// settings.
func administer(t *testing.T, n *cluster.Node) string {
	t.Helper()
	ctx, admin := within(t, time.Minute), kadm.NewClient(n.Client())
	set := []kadm.UpsertSCRAM{{User: "carol", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: planted}}
	if done, err := admin.AlterUserSCRAMs(ctx, nil, set); err != nil || done.Error() != nil {
		t.Error(err, done.Error())
	}
	if _, err := admin.CreateTopic(ctx, 1, 1, nil, "orders"); err != nil {
		t.Error(err)
	}
	produce(t, n.Client(), &kgo.Record{Topic: "orders", Value: []byte("x")})
	configs, err := admin.DescribeBrokerConfigs(ctx, n.ID)
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, c := range configs[0].Configs {
		fmt.Fprintln(&all, c.Key, c.MaybeValue())
	}
	return all.String()
}

// contents are the bytes of a file, or of all below a directory.
func contents(t *testing.T, path string) string {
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

// pages are those on which a node says something of itself.
var pages = []string{
	"/metrics", "/statusz", "/statusz?format=json", "/admin/status", "/admin/connections", "/debug/stages", "/debug/pprof/cmdline", "/debug/pprof/goroutine?debug=2",
	"/debug/storage", "/console/", "/console/access", "/console/nodes/1",
}

// Passwords, keys and tokens are nowhere to be read, whatever happens with them: not in the log, in
// metrics, in traces, on any page, in the configuration as it is shown, nor in the data directory.
func TestSecretsAreShownNowhere(t *testing.T) {
	longtest.Require(t)
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "authorization="+planted)
	said := &shown{all: make(map[string]string)}
	collector := httptest.NewServer(said)
	defer collector.Close()
	c := cluster.New(t, 1, cluster.NoVerify())
	onlyTroupe(t, c)
	n, dir, port, tokens := c.Node(1), t.TempDir(), cluster.FreeRange(t, 2), oauthserver.Start(t)
	file, keys := secretive(t, dir, collector.URL, tokens)
	listeners := fmt.Sprintf("PLAINTEXT://%s,SASL_PLAINTEXT://127.0.0.1:%d,SSL://127.0.0.1:%d", n.Addr(), port, port+1)
	args := []string{"--config", file, "--listeners", listeners, "--advertised.listeners", listeners}
	checked, err := n.Troupe(append([]string{"server", "--check-config"}, args...)...)
	if err != nil {
		t.Fatal(err, checked)
	}
	said.add("--check-config", checked)
	n.Args(args...)
	n.Start()
	c.WaitReady()
	d := door(fmt.Sprint("127.0.0.1:", port))
	usePasswords(t, d, said)
	bearers, delegated, basic := useBearers(t, d, said, tokens), useDelegation(t, d, said), useHTTP(t, n, said)
	said.add("DescribeConfigs", administer(t, n))
	for _, path := range pages {
		cluster.Eventually(t, time.Minute, path, func(ctx context.Context) error {
			body, err := n.Get(ctx, path)
			said.add(path, string(body))
			return err
		})
	}
	n.Stop()
	stored := contents(t, n.Data())
	if !strings.Contains(stored, "carol") || !strings.Contains(stored, delegated.TokenID) {
		t.Error("users and tokens cannot be read in the data directory, so their secrets would not be found either")
	}
	said.add("the data directory", stored)
	verified, err := n.Troupe("storage", "verify", "--dir", n.Data())
	if err != nil {
		t.Error(err, verified)
	}
	said.add("storage verify", verified)
	said.add("the log", contents(t, n.Log()))
	said.add("the audit log", contents(t, filepath.Join(dir, "audit")))
	said.add("/v1/traces", "")
	said.add("/v1/metrics", "")
	said.hides(t, slices.Concat(spellings([]byte(planted)), spellings(delegated.HMAC), keys, bearers, []string{basic})...)
}
