package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

func TestImportMarksUnsupportedInput(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	for input, want := range map[string]string{
		"sasl.enabled.mechanisms=PLAIN,GSSAPI":                   "TODO: .*GSSAPI is not supported",
		"listener.name.plaintext.sasl.enabled.mechanisms=CUSTOM": "TODO: .*CUSTOM is not supported",
		`a=\uZZ`:                 "TODO: .*malformed escape",
		`log.dirs=/b\`:           `data.dir: "/b"`,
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

func TestUnsupportedLayoutsAreRejectedBeforeAndAfterImport(t *testing.T) {
	load := func(name, text string) (string, error) {
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := config.Load(config.Sources{File: file, Catalog: catalog})
		return file, err
	}
	for input, want := range map[string]string{
		"log.dirs=/a,/b":           "RAID or LVM",
		"process.roles=controller": "no dedicated controllers",
		"metadata.log.dir=/m":      "stored in data.dir",
	} {
		file, before := load("server.properties", input)
		text, todos, err := config.Import(file, catalog)
		if err != nil || len(todos) != 1 {
			t.Errorf("%s: got %q, %v, want one TODO", input, todos, err)
		}
		_, after := load("troupe.yaml", text)
		for _, err := range []error{before, after} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", input, err, want)
			}
		}
	}
	if _, err := load("server.properties", "log.dirs=/a,/b\ndata.dir=/c"); err != nil {
		t.Errorf("data.dir does not override log.dirs: %v", err)
	}
}
