// Command release adds the OCI images, the Helm chart, the wheels and the npm package to the
// artifacts that GoReleaser has built in dist. Its output depends only on those binaries and the
// repository. Run it from the repository root.
//
// GoReleaser runs "release sbom BINARY NOTICES DOCUMENT" to write the SBOM of each binary.
//
// "release images BINARY VERSION DIR" instead writes only the images of one binary, and "release
// fixtures BINARY VERSION DIR" only its wheel and npm package. Neither needs GoReleaser.
package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path"
	"strings"
)

// releaseLicenses lists the files that accompany every released binary.
var releaseLicenses = []string{"LICENSE", ".task/package-docs/THIRD_PARTY_NOTICES"}

func main() {
	if len(os.Args) == 5 && os.Args[1] == "sbom" {
		if err := writeBinarySBOM(os.Args[2], os.Args[3], os.Args[4]); err != nil {
			log.Fatalf("write the SBOM: %v", err)
		}
		return
	}
	if len(os.Args) == 5 && os.Args[1] == "images" {
		if err := writeLocalImages(os.Args[2], os.Args[3], os.Args[4]); err != nil {
			log.Fatalf("build the images: %v", err)
		}
		return
	}
	if len(os.Args) == 5 && os.Args[1] == "fixtures" {
		if err := writeLocalFixtures(os.Args[2], os.Args[3], os.Args[4]); err != nil {
			log.Fatalf("package the test fixtures: %v", err)
		}
		return
	}

	var release struct{ Version, Commit string }
	var artifacts []artifact
	if err := cmp.Or(readJSON("dist/metadata.json", &release), readJSON("dist/artifacts.json", &artifacts)); err != nil {
		log.Fatalf("read GoReleaser's output: %v", err)
	}

	if err := writeReleaseImages(release.Version, release.Commit, artifacts); err != nil {
		log.Fatalf("build the images: %v", err)
	}
	if err := writeChart(release.Version); err != nil {
		log.Fatalf("package the Helm chart: %v", err)
	}
	if err := writeReleaseFixtures(release.Version, artifacts); err != nil {
		log.Fatalf("package the test fixtures: %v", err)
	}
}

// artifact is an entry of GoReleaser's artifacts.json.
type artifact struct{ Name, Path, Goos, Goarch, Type string }

// readTarget returns the operating system and architecture that a Go binary is built for.
func readTarget(binary string) (goos, goarch string, err error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return "", "", err
	}

	for _, setting := range info.Settings {
		switch setting.Key {
		case "GOOS":
			goos = setting.Value
		case "GOARCH":
			goarch = setting.Value
		}
	}
	return goos, goarch, nil
}

func readJSON(name string, v any) error {
	b, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// writeChart does not use `helm package`, which records the current time.
func writeChart(version string) error {
	files, err := readTree("deploy/helm/troupe", "troupe")
	if err != nil {
		return err
	}

	for i, f := range files {
		if f.name != "troupe/Chart.yaml" {
			continue
		}

		files[i].data = nil
		for line := range strings.Lines(string(f.data)) {
			if key, _, _ := strings.Cut(line, ":"); key == "version" || key == "appVersion" {
				line = key + ": " + version + "\n" // appVersion is the default image tag
			}
			files[i].data = append(files[i].data, line...)
		}
	}

	archive, err := encodeTarGzip(files)
	if err != nil {
		return err
	}
	return writeArtifact("troupe-"+version+".tgz", archive)
}

// file is an archive entry. The name of a directory ends with a slash.
type file struct {
	name  string
	mode  int64
	owner int
	data  []byte
	link  string // target of a symbolic link
}

// readTree returns the files in dir in lexical order. It follows symbolic links to files.
func readTree(dir, prefix string) (files []file, err error) {
	err = fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path.Join(dir, name))
		files = append(files, file{name: path.Join(prefix, name), mode: 0o644, data: data})
		return err
	})
	return files, err
}

// encodeTar omits modification times and user names.
func encodeTar(files []file) ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range files {
		header := &tar.Header{Name: f.name, Mode: f.mode, Uid: f.owner, Gid: f.owner, Size: int64(len(f.data))}
		if f.link != "" {
			header.Typeflag = tar.TypeSymlink
			header.Linkname = f.link
		}

		err := w.WriteHeader(header)
		if err == nil {
			_, err = w.Write(f.data)
		}
		if err != nil {
			return nil, err
		}
	}

	err := w.Close()
	return b.Bytes(), err
}

func encodeTarGzip(files []file) ([]byte, error) {
	archive, err := encodeTar(files)
	if err != nil {
		return nil, err
	}

	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err = w.Write(archive)
	err = errors.Join(err, w.Close())
	return b.Bytes(), err
}

// writeArtifact writes a file to dist and adds its checksum.
func writeArtifact(name string, data []byte) error {
	sums, err := os.OpenFile("dist/checksums.txt", os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	_, err = fmt.Fprintf(sums, "%x  %s\n", sha256.Sum256(data), name)
	return errors.Join(err, sums.Close(), os.WriteFile("dist/"+name, data, 0o644))
}
