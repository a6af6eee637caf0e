//go:build clients

package clients

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// login holds a SASL_SSL mechanism and its credentials as environment variables for a driver
// program.
type login struct {
	name string
	env  []string
}

// secureCluster is a single-node cluster with TLS, ACLs and all SASL mechanisms enabled.
type secureCluster struct {
	*troupetest.Cluster
	t         *testing.T
	caFile    string   // path of the CA certificate
	addresses []string // SASL_SSL listener addresses
	logins    []login
}

// Seeds returns the SASL_SSL bootstrap addresses.
func (c *secureCluster) Seeds() []string { return c.addresses }

const password = "secret of alice"

func startSecureCluster(t *testing.T, more ...troupetest.Option) *secureCluster {
	t.Helper()
	dir := t.TempDir()
	write := func(name string, parts ...[]byte) string {
		file, text := filepath.Join(dir, name), []byte(nil)
		for _, p := range parts {
			text = append(text, p...)
		}
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	authority, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	certificate, key, err := authority.Issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1", "localhost"}})
	if err != nil {
		t.Fatal(err)
	}
	public, _ := authority.PEM()
	tokens := oauthserver.Start(t)
	options := []troupetest.Option{troupetest.Listener("SASL_SSL"), troupetest.Setting(configdef.TokenSecret, "secret"),
		troupetest.Setting("ssl.keystore.location", write("broker.pem", key, certificate)),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"),
		troupetest.Setting("sasl.plain.users.file", write("users", []byte("alice:"+password+"\n"))),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
		troupetest.Setting("super.users", "User:ANONYMOUS;User:alice"),
	}
	for name, value := range tokens.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	c := troupetest.Start(t, append(options, more...)...)
	h := &secureCluster{Cluster: c, t: t, caFile: write("ca.pem", public), addresses: c.ListenerAddresses("SASL_SSL")}
	h.createCredentials(kadm.NewClient(c.Client()), tokens)
	return h
}

// createCredentials adds a login for user alice with each mechanism.
func (c *secureCluster) createCredentials(admin *kadm.Client, tokens *oauthserver.Issuer) {
	c.t.Helper()
	var set []kadm.UpsertSCRAM
	for _, by := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		set = append(set, kadm.UpsertSCRAM{User: "alice", Mechanism: by, Iterations: 4096, Password: password})
	}
	if all, err := admin.AlterUserSCRAMs(c.t.Context(), nil, set); err != nil || all["alice"].Err != nil {
		c.t.Fatal(all, err)
	}
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		c.logins = append(c.logins, c.newLogin(mechanism, "alice", password))
	}
	bearer := c.newLogin("OAUTHBEARER", "alice", oauthserver.Secret, "SASL_TOKEN="+tokens.Token("alice"),
		"SASL_TOKEN_URL="+tokens.TokenURL())
	c.logins = append(c.logins, bearer, c.newDelegationTokenLogin())
}

func (c *secureCluster) newLogin(mechanism, user, password string, more ...string) login {
	return login{
		mechanism, append(more, "SASL_MECHANISM="+mechanism, "SASL_USER="+user, "SASL_PASSWORD="+password,
			"SSL_CA="+c.caFile),
	}
}

// newDelegationTokenLogin creates a delegation token for alice and returns a login that uses it.
func (c *secureCluster) newDelegationTokenLogin() login {
	c.t.Helper()
	text, err := os.ReadFile(c.caFile)
	if err != nil {
		c.t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(text)
	alice, err := kgo.NewClient(kgo.SeedBrokers(c.addresses...),
		kgo.SASL(plain.Auth{User: "alice", Pass: password}.AsMechanism()),
		kgo.DialTLSConfig(&tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}))
	if err != nil {
		c.t.Fatal(err)
	}
	defer alice.Close()
	token, err := kadm.NewClient(alice).CreateDelegationToken(c.t.Context(),
		kadm.CreateDelegationToken{MaxLifetime: time.Hour})
	if err != nil {
		c.t.Fatal(err)
	}
	l := c.newLogin("SCRAM-SHA-256", token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC), "SASL_BY_TOKEN=true")
	l.name = "delegation-token"
	return l
}

// checkLogin checks that cl can produce and consume in a group when authenticated with l.
func (c *secureCluster) checkLogin(t *testing.T, cl client, l login, topic string) {
	t.Helper()
	withLogin := func(cmd *exec.Cmd) *exec.Cmd {
		if cmd.Env == nil {
			cmd.Env = os.Environ()
		}
		cmd.Env = append(cmd.Env, l.env...)
		return cmd
	}
	c.CreateTopic(topic, 2)
	sent := makeRecords(l.name, 20)
	mustRun(t, withLogin(cl.produce(topic, "none")), formatProducerInput(sent))
	m := startClient(t, withLogin(cl.consume(topic, strings.ReplaceAll(t.Name(), "/", "-"))))
	waitForRecords(t, []*clientProcess{m}, len(sent))
	m.stop()
}

// loginClients lists the clients tested by TestLogins.
var loginClients = []struct {
	name   string
	by     *pinnedClient
	client func(*testing.T, seedProvider) client
	tokens bool // supports delegation tokens
}{
	{"java", byJava, javaClient, true},
	{"franz-go", byFranz, franzClient, true},
	{"librdkafka", byConfluent, confluentClient, false},
	{"kafka-python", byKafkaPython, kafkaPythonClient, false},
	{"sarama", bySarama, saramaClient, false},
	{"kafkajs", byKafkaJS, kafkaJSClient, false},
}

// TestLogins authenticates each client over SASL_SSL with every mechanism it supports.
func TestLogins(t *testing.T) {
	h := startSecureCluster(t)
	for _, tc := range loginClients {
		t.Run(tc.name, func(t *testing.T) {
			cl := tc.client(t, h)
			for _, l := range h.logins {
				if l.name == "delegation-token" && !tc.tokens {
					continue
				}
				t.Run(l.name, func(t *testing.T) { h.checkLogin(t, cl, l, fmt.Sprintf("of-%s-%s", tc.name, l.name)) })
			}
		})
	}
}
