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

// login is how a client gets in over SASL_SSL. Programs read it from their environment, where it is
// a mechanism and whatever that needs.
type login struct {
	name string
	env  []string
}

// house is a cluster of one whose door for clients has every lock.
type house struct {
	*troupetest.Cluster
	t      *testing.T
	ca     string   // file
	at     []string // SASL_SSL
	logins []login
}

// Seeds implements brokers.
func (h *house) Seeds() []string { return h.at }

const password = "secret of alice"

func newHouse(t *testing.T, more ...troupetest.Option) *house {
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
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer), troupetest.Setting("super.users", "User:ANONYMOUS;User:alice"),
	}
	for name, value := range tokens.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	c := troupetest.Start(t, append(options, more...)...)
	h := &house{Cluster: c, t: t, ca: write("ca.pem", public), at: c.ListenerAddresses("SASL_SSL")}
	h.admit(kadm.NewClient(c.Client()), tokens)
	return h
}

// admit makes what alice gets in by.
func (h *house) admit(admin *kadm.Client, tokens *oauthserver.Issuer) {
	h.t.Helper()
	var set []kadm.UpsertSCRAM
	for _, by := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		set = append(set, kadm.UpsertSCRAM{User: "alice", Mechanism: by, Iterations: 4096, Password: password})
	}
	if all, err := admin.AlterUserSCRAMs(h.t.Context(), nil, set); err != nil || all["alice"].Err != nil {
		h.t.Fatal(all, err)
	}
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		h.logins = append(h.logins, h.by(mechanism, "alice", password))
	}
	bearer := h.by("OAUTHBEARER", "alice", oauthserver.Secret, "SASL_TOKEN="+tokens.Token("alice"), "SASL_TOKEN_URL="+tokens.TokenURL())
	h.logins = append(h.logins, bearer, h.lent())
}

func (h *house) by(mechanism, user, password string, more ...string) login {
	return login{mechanism, append(more, "SASL_MECHANISM="+mechanism, "SASL_USER="+user, "SASL_PASSWORD="+password, "SSL_CA="+h.ca)}
}

// lent is a login by a delegation token.
func (h *house) lent() login {
	h.t.Helper()
	text, err := os.ReadFile(h.ca)
	if err != nil {
		h.t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(text)
	alice, err := kgo.NewClient(kgo.SeedBrokers(h.at...), kgo.SASL(plain.Auth{User: "alice", Pass: password}.AsMechanism()), kgo.DialTLSConfig(&tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}))
	if err != nil {
		h.t.Fatal(err)
	}
	defer alice.Close()
	token, err := kadm.NewClient(alice).CreateDelegationToken(h.t.Context(), kadm.CreateDelegationToken{MaxLifetime: time.Hour})
	if err != nil {
		h.t.Fatal(err)
	}
	l := h.by("SCRAM-SHA-256", token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC), "SASL_BY_TOKEN=true")
	l.name = "delegation-token"
	return l
}

// getsIn has a client write some records and read them in a group, by one of the logins.
func (h *house) getsIn(t *testing.T, cl client, l login, topic string) {
	t.Helper()
	with := func(cmd *exec.Cmd) *exec.Cmd {
		if cmd.Env == nil {
			cmd.Env = os.Environ()
		}
		cmd.Env = append(cmd.Env, l.env...)
		return cmd
	}
	h.CreateTopic(topic, 2)
	sent := makeRecords(l.name, 20)
	run(t, with(cl.produce(topic, "none")), lines(sent))
	m := join(t, with(cl.consume(topic, strings.ReplaceAll(t.Name(), "/", "-"))))
	waitForRecords(t, []*member{m}, len(sent))
	m.stop()
}

// loggingIn are the clients of TestLogins.
var loggingIn = []struct {
	name   string
	by     *pinned
	client func(*testing.T, brokers) client
	tokens bool // whether it can say that what it shows is a delegation token
}{
	{"java", byJava, javaClient, true},
	{"franz-go", byFranz, franzClient, true},
	{"librdkafka", byConfluent, librdkafka, false},
	{"kafka-python", byKafkaPython, kafkaPythonClient, false},
	{"sarama", bySarama, saramaClient, false},
	{"kafkajs", byKafkaJS, kafkaJSClient, false},
}

// TestLogins has every client get in over SASL_SSL by every mechanism that it has.
func TestLogins(t *testing.T) {
	h := newHouse(t)
	for _, one := range loggingIn {
		t.Run(one.name, func(t *testing.T) {
			cl := one.client(t, h)
			for _, l := range h.logins {
				if l.name == "delegation-token" && !one.tokens {
					continue
				}
				t.Run(l.name, func(t *testing.T) { h.getsIn(t, cl, l, fmt.Sprintf("of-%s-%s", one.name, l.name)) })
			}
		})
	}
}
