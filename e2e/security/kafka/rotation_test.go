//go:build kafka

package kafka

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// newJKS creates a keystore with keytool. It returns the path and the self-signed certificate as
// PEM.
func newJKS(t *testing.T, password string) (path, certificate string) {
	path = filepath.Join(t.TempDir(), "broker.jks")
	for _, command := range []string{
		"-genkeypair -storetype JKS -keyalg EC -dname CN=broker -ext san=ip:127.0.0.1 -keypass " + password,
		"-exportcert -rfc",
	} {
		args := append(strings.Fields(command), "-keystore", path, "-storepass", password)
		out, err := exec.CommandContext(t.Context(), "keytool", args...).Output()
		if err != nil {
			t.Fatalf("keytool %s: %v: %s", command, err, out)
		}
		certificate = string(out)
	}
	return path, certificate
}

func trusting(t *testing.T, certificates string) *tls.Config {
	source, err := certs.Open("client", certs.Stores{Trust: certs.Store{Text: certificates}})
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{RootCAs: source.Get().Authorities}
}

func handshake(address string, config *tls.Config) error {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", address, config)
	if err == nil {
		conn.Close()
	}
	return err
}

// load counts consumed records and reports connection errors, including those that the client
// retries.
type load struct {
	t        *testing.T
	ctx      context.Context
	consumed atomic.Int64
}

func (l *load) check(err error) {
	if err != nil && l.ctx.Err() == nil {
		l.t.Errorf("client error: %v", err)
	}
}

func (l *load) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, e kgo.BrokerE2E) { l.check(e.Err()) }

// run produces and consumes on established connections, and continuously opens new connections.
func (l *load) run(client *kgo.Client, addresses []string, config *tls.Config) {
	for i := 0; l.ctx.Err() == nil && !l.t.Failed(); i++ {
		l.check(client.ProduceSync(l.ctx, &kgo.Record{Topic: "orders", Key: fmt.Append(nil, i)}).FirstErr())
		fetches := client.PollFetches(l.ctx)
		l.check(fetches.Err())
		l.consumed.Add(int64(fetches.NumRecords()))
		l.check(handshake(addresses[i%len(addresses)], config))
	}
}

func (l *load) awaitProgress() {
	want := l.consumed.Load() + 50
	polltest.Until(l.t, "records consumed", func() bool { return l.consumed.Load() >= want })
}

// kafka-configs switches each broker to a new path and password, and then reloads the same path.
func TestCertificateRotationUnderLoad(t *testing.T) {
	initial, first := newJKS(t, "old-secret")
	path, second := newJKS(t, "new-secret")
	renewed, third := newJKS(t, "new-secret")
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("orders", 6), troupetest.Listener("SSL"),
		troupetest.Setting("ssl.keystore.location", initial), troupetest.Setting("ssl.keystore.password", "old-secret"))
	tools := javatools.Operator{Java: javatools.Start(t), Server: c.Address(1)}
	addresses, config := c.ListenerAddresses("SSL"), trusting(t, first+second+third)

	ctx, cancel := context.WithCancel(t.Context())
	l := &load{t: t, ctx: ctx}
	client := c.Client(kgo.SeedBrokers(addresses...), kgo.DialTLSConfig(config), kgo.ConsumeTopics("orders"),
		kgo.WithHooks(l))
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { l.run(client, addresses, config) })
	l.awaitProgress()

	const prefix = "listener.name.ssl.ssl.keystore."
	rotate := func(settings, certificate string) {
		for i, address := range addresses {
			out, code := tools.Run(fmt.Sprintf("configs --alter --broker %d --add-config %s", i+1, settings))
			if code != 0 {
				t.Fatal(out)
			}
			if err := handshake(address, trusting(t, certificate)); err != nil {
				t.Errorf("broker %d does not serve the new certificate: %v", i+1, err)
			}
			l.awaitProgress()
		}
	}
	rotate(prefix+"location="+path+","+prefix+"password=new-secret", second)
	if err := os.Rename(renewed, path); err != nil {
		t.Fatal(err)
	}
	rotate(prefix+"location="+path, third)
	out, _ := tools.Run("configs --describe --broker 2")
	if !strings.Contains(out, path) || !strings.Contains(out, prefix+"password=null sensitive=true") {
		t.Errorf("want the path and a hidden password:\n%s", out)
	}
	t.Logf("consumed %d records", l.consumed.Load())
}
