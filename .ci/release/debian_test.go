package main

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestDebianArchiveReturnsOnlyPinnedContents(t *testing.T) {
	const contents = "pinned"
	pinned := debianFile{
		name:   "busybox-static_1%3a1.35.0-4+b1_arm64.deb",
		sha256: fmt.Sprintf("%x", sha256.Sum256([]byte(contents))),
	}

	const path = "/pool/main/b/busybox/busybox-static_1.35.0-4+b1_arm64.deb"
	mux := http.NewServeMux()
	mux.HandleFunc("/snapshot"+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, contents) })
	mux.HandleFunc("/tampered"+path, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "other") })
	server := httptest.NewServer(mux)
	defer server.Close()

	for _, test := range []struct {
		name    string
		cached  string
		mirrors []string
		wantErr string
	}{
		{name: "deleted from the mirror", mirrors: []string{"empty", "snapshot"}},
		{name: "changed on the mirror", mirrors: []string{"tampered"}, wantErr: "checksum differs"},
		{name: "cached", cached: contents},
		{name: "truncated in the cache", cached: "pin", mirrors: []string{"snapshot"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			archive := debianArchive{cacheDir: t.TempDir()}
			for _, mirror := range test.mirrors {
				archive.mirrors = append(archive.mirrors, server.URL+"/"+mirror)
			}
			if test.cached != "" {
				if err := os.WriteFile(filepath.Join(archive.cacheDir, pinned.name), []byte(test.cached), 0o644); err != nil {
					t.Fatal(err)
				}
			}

			data, err := archive.read(pinned)
			if test.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), test.wantErr) {
					t.Fatalf("got error %v, want %q", err, test.wantErr)
				}
				return
			}
			if err != nil || string(data) != contents {
				t.Fatalf("got %q, %v, want %q", data, err, contents)
			}
		})
	}
}
