package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// Every readable file converts, and a node rejects the result while an unsafe point is unresolved.
func TestImportReportsUnresolvedPoints(t *testing.T) {
	const dedicated = "process.roles=broker\ncontroller.quorum.voters=101@c1:9093,102@c2:9093"
	for _, test := range []struct{ properties, want, wantLoadErr string }{
		{dedicated, "# TODO: peers: list the initial brokers", `peers: "TODO"`},
		{dedicated, "# TODO: set peer.tls.certificate", `peers: "TODO"`},
		{"zookeeper.connect=z:2181", "# TODO: peers", `peers: "TODO"`},
		{"controller.quorum.voters=${env:MISSING}", "# TODO: peers", `peers: "TODO"`},
		{"listeners=PLAINTEXT://:9092,SSL://:9094", `http.listen: ":9096"`, ""},
		{"listeners=PLAINTEXT://:9092,SSL://:9093", "SSL://:9093", ""},
		{"listeners=PLAINTEXT://:9092\nbulk.listen=:9093", "# TODO: default: control.listen", "same port"},
		{"ssl.keystore.location=/k.jks", "--check-config\n\nssl.keystore.location: \"/k.jks\"", ""},
		{"listeners=SASL_SSL://:9092", "set sasl.jaas.file", ""},
		{"ssl.client.auht=required", "# TODO: unsupported security", "ssl.client.auht"},
		{"num.io.threads=8", "# NOTE: num.io.threads has no effect", ""},
		{`log.retention.ms=a\nb`, "# TODO: log.retention.ms", "log.retention.ms"},
	} {
		write := func(name, text string) string {
			path := filepath.Join(t.TempDir(), name)
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			return path
		}
		text, _, err := config.Import(write("server.properties", test.properties), catalog)
		if err != nil || !strings.Contains(text, test.want) {
			t.Errorf("%s: got error %v and\n%s\nwant %q", test.properties, err, text, test.want)
		}
		_, err = config.Load(config.Sources{File: write("troupe.yaml", text), Catalog: catalog})
		if (err == nil) != (test.wantLoadErr == "") || err != nil && !strings.Contains(err.Error(), test.wantLoadErr) {
			t.Errorf("%s: got load error %v, want %q", test.properties, err, test.wantLoadErr)
		}
	}
	checkLine(t, "config import missing.properties", "missing.properties")
}
