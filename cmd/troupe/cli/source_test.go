package cli

import (
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/youmark/pkcs8"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func writeTempFile(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func resolveSource(options ...string) (metadata.MirrorSource, error) {
	return (&SourceFlags{brokers: "b:1", set: options}).Resolve()
}

func TestSourceDecryptsClientKey(t *testing.T) {
	ca, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	certificate, key := ca.PEM()
	pair, err := tls.X509KeyPair(certificate, key)
	der, encryptErr := pkcs8.MarshalPrivateKey(pair.PrivateKey, []byte("hunter2"), nil)
	if err := errors.Join(err, encryptErr); err != nil {
		t.Fatal(err)
	}
	certificateOption := "ssl.certificate.location=" + writeTempFile(t, certificate)
	keyOption := "ssl.key.location=" +
		writeTempFile(t, pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der}))
	m, err := resolveSource(certificateOption, keyOption, "ssl.key.password=hunter2")
	if _, pairErr := tls.X509KeyPair([]byte(m.Certificate), []byte(m.Key)); err != nil || pairErr != nil {
		t.Errorf("got %v and %v, want a usable key pair", err, pairErr)
	}
	for _, password := range []string{"", "hunter3"} {
		_, err := resolveSource(certificateOption, keyOption, "ssl.key.password="+password)
		if text := fmt.Sprint(err); !strings.Contains(text, "ssl.key.password") || strings.Contains(text, "hunter") {
			t.Errorf("password %q: got %v, want an error that names only the setting", password, err)
		}
	}
}

func TestSourceCredentials(t *testing.T) {
	for options, want := range map[string]metadata.MirrorSource{
		"sasl.oauthbearer.token.endpoint.url=https://login/token sasl.oauthbearer.client.credentials.client.id=id " +
			"sasl.oauthbearer.scope=kafka sasl.oauthbearer.extensions=logicalCluster=c " +
			"sasl.oauthbearer.client.secret.file=" + writeTempFile(t, []byte("secret\n")): {
			Mechanism: "OAUTHBEARER", TokenURL: "https://login/token", User: "id", Password: "secret", Scope: "kafka",
			Extensions: "logicalCluster=c",
		},
		"sasl.oauthbearer.token=t": {Mechanism: "OAUTHBEARER", Password: "t"},
		"sasl.mechanism=aws_msk_iam sasl.username=key sasl.password=secret": {
			Mechanism: "AWS_MSK_IAM", TLS: true, User: "key", Password: "secret",
		},
	} {
		want.Brokers = []string{"b:1"}
		if got, err := resolveSource(strings.Fields(options)...); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %#v and %v, want %#v", options, got, err, want)
		}
	}
}

func TestSourceSecretsAreRedacted(t *testing.T) {
	for _, name := range []string{
		"ssl.key.password", "sasl.oauthbearer.client.secret", "sasl.oauthbearer.client.credentials.client.secret",
	} {
		if got := redactValue(name, "hunter2"); strings.Contains(got, "hunter2") {
			t.Errorf("%s is displayed as %q", name, got)
		}
	}
}
