//go:build unix

package cli

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/localnode"
)

func publishLocalNode(t *testing.T, listeners ...localnode.Listener) io.Closer {
	t.Helper()
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles"))
	t.Setenv("TROUPE_DATA_DIR", t.TempDir())
	file, err := localnode.Publish(localnode.Path(), localnode.Endpoints{HTTP: "127.0.0.1:7", Kafka: listeners})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}

func TestLocalNodeHasLowestPrecedence(t *testing.T) {
	file := publishLocalNode(t, localnode.Listener{})
	for setting, want := range map[string]string{
		"user=alice": "127.0.0.1:7", "brokers=" + defaultBrokers: "127.0.0.1:9094", "admin.url=a:1": "a:1",
	} {
		got, err := (&Tool{set: []string{setting}}).AdminSettings("", "", "")
		if err != nil || got.Addresses[0] != want {
			t.Errorf("%s: got %v (%v), want %s", setting, got.Addresses, err, want)
		}
	}
	file.Close()
	if got, err := new(Tool).AdminSettings("", "", ""); err == nil {
		t.Errorf("stopped node: got %v, want an error", got.Addresses)
	}
	if _, err := new(Tool).AdminSettings("a:1", "", ""); err != nil {
		t.Errorf("stopped node and explicit address: %v", err)
	}
}

func TestLocalNodeCertificateMustMatchAdvertisedHost(t *testing.T) {
	server := httptest.NewTLSServer(nil) // Its certificate is valid for example.com and 127.0.0.1.
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := os.WriteFile(ca, text, 0o600); err != nil {
		t.Fatal(err)
	}
	for advertised, want := range map[string]bool{"example.com:1": true, "other.invalid:1": false} {
		l := localnode.Listener{Local: server.Listener.Addr().String(), Advertised: advertised, TLS: true}
		publishLocalNode(t, localnode.Listener{Local: "127.0.0.1:1"}, l)
		opts, err := new(Tool).useLocalNode(settings{"ssl.ca.location": ca})
		if err != nil {
			t.Fatal(err)
		}
		client, err := kgo.NewClient(append([]kgo.Opt{kgo.Dialer(new(tls.Dialer).DialContext)}, opts...)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		dial := client.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
		for _, address := range []string{l.Local, l.Advertised} {
			conn, err := dial(t.Context(), "tcp", address)
			if (err == nil) != want {
				t.Errorf("dial %s, advertised as %s: got %v, want success: %t", address, advertised, err, want)
			}
			if err == nil {
				conn.Close()
			}
		}
	}
}
