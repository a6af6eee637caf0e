package main

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

func TestImportMarksUnsupportedInput(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	for input, want := range map[string]string{
		"sasl.enabled.mechanisms=PLAIN,GSSAPI":                   "TODO: .*GSSAPI is not supported",
		"listener.name.plaintext.sasl.enabled.mechanisms=CUSTOM": "TODO: .*CUSTOM is not supported",
		`a=\uZZ`:                 "TODO: .*malformed escape",
		`a=b\`:                   "TODO: .*malformed escape",
		`log.dirs=/\u0041\users`: `data.dir: "/A\\\\users"`,
	} {
		if err := os.WriteFile(file, []byte(input), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, _, err := config.Import(file, catalog); err != nil || !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: got %q, %v, want %s", input, got, err, want)
		}
	}
}
