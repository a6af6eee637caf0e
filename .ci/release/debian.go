package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/blakesmith/ar"
	"github.com/ulikunitz/xz"
)

const (
	debianPins     = "deploy/docker/packages.sha256"
	debianCacheDir = ".task/debian"
	debianMirror   = "http://deb.debian.org/debian" // the pinned checksums authenticate the files

	downloadTimeout  = 5 * time.Minute
	maxDownloadBytes = 100 << 20
)

// debianPool maps each package to its directory in a mirror's pool/main.
var debianPool = map[string]string{
	"base-files":     "b/base-files",
	"bash":           "b/bash",
	"bash-static":    "b/bash",
	"busybox":        "b/busybox",
	"busybox-static": "b/busybox",
	"glibc":          "g/glibc",
	"libc6":          "g/glibc",
}

// debianFile is a pinned binary package, or a part of a source package.
type debianFile struct{ name, sha256 string }

func (f debianFile) packageName() string {
	name, _, _ := strings.Cut(f.name, "_")
	return name
}

// arch returns the architecture of a binary package, and "" for source code.
func (f debianFile) arch() string {
	base, isBinary := strings.CutSuffix(f.name, ".deb")
	if !isBinary {
		return ""
	}
	return base[strings.LastIndex(base, "_")+1:]
}

func (f debianFile) matches(data []byte) bool {
	return fmt.Sprintf("%x", sha256.Sum256(data)) == f.sha256
}

// versionEpoch matches the epoch that apt-get adds to a file name. Mirrors omit it.
var versionEpoch = regexp.MustCompile(`_\d+%3a`)

// debianArchive provides the files for the shell of the Kafka-compatible image. It uses neither
// apt-get nor dpkg, so that the images build on any system.
type debianArchive struct {
	files    []debianFile
	mirrors  []string // in order of preference
	cacheDir string
}

func openDebianArchive() (debianArchive, error) {
	pins, err := os.ReadFile(debianPins)
	if err != nil {
		return debianArchive{}, err
	}

	archive := debianArchive{
		mirrors:  []string{cmp.Or(os.Getenv("DEBIAN_MIRROR"), debianMirror)},
		cacheDir: debianCacheDir,
	}
	for line := range strings.Lines(string(pins)) {
		line = strings.TrimSpace(line)
		if snapshot, ok := strings.CutPrefix(line, "# snapshot: "); ok {
			archive.mirrors = append(archive.mirrors, snapshot)
			continue
		}
		sum, name, _ := strings.Cut(line, "  ")
		archive.files = append(archive.files, debianFile{name: name, sha256: sum})
	}
	return archive, nil
}

// read returns the verified contents of f, from the cache or else from the first mirror with it.
func (a debianArchive) read(f debianFile) ([]byte, error) {
	cached := filepath.Join(a.cacheDir, f.name)
	if data, err := os.ReadFile(cached); err == nil && f.matches(data) {
		return data, nil
	}

	poolDir, ok := debianPool[f.packageName()]
	if !ok {
		return nil, fmt.Errorf("the location of %s is unknown; add its package to debianPool", f.name)
	}
	if err := os.MkdirAll(a.cacheDir, 0o755); err != nil {
		return nil, err
	}

	var failures []error
	for _, mirror := range a.mirrors {
		url := mirror + "/pool/main/" + poolDir + "/" + versionEpoch.ReplaceAllString(f.name, "_")
		data, err := download(url)
		if err == nil && !f.matches(data) {
			err = fmt.Errorf("the checksum differs from %s", debianPins)
		}
		if err == nil {
			return data, os.WriteFile(cached, data, 0o644)
		}
		failures = append(failures, fmt.Errorf("%s: %w", url, err))
	}
	return nil, fmt.Errorf("download %s (set DEBIAN_MIRROR to use another mirror):\n%w", f.name, errors.Join(failures...))
}

func download(url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), downloadTimeout)
	defer cancel()

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, maxDownloadBytes))
}

// unpackBinaries writes the contents of each binary package to dir, as PACKAGE_ARCH.tar.
func (a debianArchive) unpackBinaries(dir string) error {
	for _, f := range a.files {
		if f.arch() == "" {
			continue
		}

		deb, err := a.read(f)
		if err != nil {
			return err
		}
		contents, err := decodeDeb(deb)
		if err != nil {
			return fmt.Errorf("unpack %s: %w", f.name, err)
		}

		name := f.packageName() + "_" + f.arch() + ".tar"
		if err := os.WriteFile(filepath.Join(dir, name), contents, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// decodeDeb returns the uncompressed tar archive of the files that a binary package installs.
func decodeDeb(deb []byte) ([]byte, error) {
	members := ar.NewReader(bytes.NewReader(deb))
	for {
		header, err := members.Next()
		if err != nil {
			return nil, fmt.Errorf("find data.tar.xz: %w", err)
		}
		if header.Name != "data.tar.xz" {
			continue
		}

		contents, err := xz.NewReader(members)
		if err != nil {
			return nil, err
		}
		return io.ReadAll(contents)
	}
}

// readSources returns the files of the source packages.
func (a debianArchive) readSources() ([]file, error) {
	var sources []file
	for _, f := range a.files {
		if f.arch() != "" {
			continue
		}

		data, err := a.read(f)
		if err != nil {
			return nil, err
		}
		sources = append(sources, file{name: f.name, mode: 0o644, data: data})
	}
	return sources, nil
}
