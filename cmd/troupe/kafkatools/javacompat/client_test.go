package javacompat

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestConnectWaitsOnlyForUnreachableBroker(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	_, unreachable := (&Client{Servers: "kafka:9092"}).Connect(t.Context(),
		kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
		}))
	denied := errors.New("authentication failed")
	for _, test := range []struct {
		failure, wantErr error
		outage, wantWait time.Duration
	}{
		{unreachable, nil, 59 * time.Second, 59 * time.Second},
		{unreachable, unreachable, time.Hour, time.Minute},
		{denied, denied, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			_, err := retryUnreachable(t.Context(), time.Minute, func() (*kgo.Client, error) {
				if time.Since(start) < test.outage {
					return nil, test.failure
				}
				return nil, nil
			})
			if !errors.Is(err, test.wantErr) || time.Since(start) != test.wantWait {
				t.Errorf("got %v after %v, want %v after %v", err, time.Since(start), test.wantErr, test.wantWait)
			}
		})
	}
}

func TestJAASFileProvidesDefaultCredentials(t *testing.T) {
	t.Chdir(t.TempDir())
	const text = `KafkaServer { Plain required username="server" password="a"; };
		KafkaClient { Plain required username="client" password="b"; };`
	if err := os.WriteFile("jaas.conf", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KAFKA_OPTS", "-Xmx1g -Djava.security.auth.login.config=jaas.conf")
	for properties, want := range map[string]bool{
		"security.protocol=SASL_SSL": true,
		"security.protocol=SSL":      false,

		`security.protocol=SASL_SSL,sasl.jaas.config=Plain required username="other";`: false,
	} {
		set, err := (&Client{property: strings.Split(properties, ",")}).ConnectionSettings()
		if err != nil || slices.Contains(set, "sasl.username=client") != want {
			t.Errorf("%s: got %q and error %v, want the file's user: %t", properties, set, err, want)
		}
	}
}
