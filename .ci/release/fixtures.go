package main

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// fixturePlatforms maps the targets that can run the server to their names in Node.js and Python.
// A static binary works with any C library. The Go toolchain determines the minimum macOS version.
var fixturePlatforms = map[string]struct{ node, wheel string }{
	"darwin/amd64": {"darwin-x64", "macosx_13_0_x86_64"},
	"darwin/arm64": {"darwin-arm64", "macosx_13_0_arm64"},
	"linux/amd64":  {"linux-x64", "manylinux_2_17_x86_64.musllinux_1_1_x86_64"},
	"linux/arm64":  {"linux-arm64", "manylinux_2_17_aarch64.musllinux_1_1_aarch64"},
}

// fixtureBuild packages deploy/fixtures as one wheel per binary and one npm package.
type fixtureBuild struct {
	version  string
	binaries map[string]string // paths by GOOS/GOARCH
	licenses []string          // paths
	write    func(name string, data []byte) error
}

func writeReleaseFixtures(version string, artifacts []artifact) error {
	b := fixtureBuild{
		version: version, binaries: map[string]string{}, write: writeArtifact,
		licenses: releaseLicenses,
	}
	for _, a := range artifacts {
		if a.Type == "Binary" && a.Name == "troupe" {
			b.binaries[a.Goos+"/"+a.Goarch] = a.Path
		}
	}
	return b.writePackages()
}

// writeLocalFixtures packages one binary in dir, without third-party notices.
func writeLocalFixtures(binary, version, dir string) error {
	goos, goarch, err := readTarget(binary)
	if err != nil {
		return err
	}

	target := goos + "/" + goarch
	if _, ok := fixturePlatforms[target]; !ok {
		return fmt.Errorf("%s is built for %s, but the fixtures require Linux or macOS on amd64 or arm64", binary, target)
	}

	return fixtureBuild{
		version: version, licenses: []string{"LICENSE"},
		binaries: map[string]string{target: binary},
		write:    func(name string, data []byte) error { return os.WriteFile(path.Join(dir, name), data, 0o644) },
	}.writePackages()
}

func (b fixtureBuild) writePackages() error {
	npm := packageSources{}
	npm.add("package", "deploy/fixtures/node", "package.json", "index.js", "index.d.ts")
	npm.add("package", ".", b.licenses...)

	for _, target := range slices.Sorted(maps.Keys(fixturePlatforms)) {
		binary, platform := b.binaries[target], fixturePlatforms[target]
		if binary == "" {
			continue
		}

		npm["package/bin/"+platform.node+"/troupe"] = binary
		if err := b.writeWheel(binary, platform.wheel); err != nil {
			return err
		}
	}

	files, err := npm.read(b.version)
	if err != nil {
		return err
	}
	archive, err := encodeTarGzip(files)
	if err != nil {
		return err
	}
	return b.write("troupe-mq-"+b.version+".tgz", archive)
}

// writeWheel writes a wheel as specified by PEP 427. platforms is a dot-separated list of tags.
func (b fixtureBuild) writeWheel(binary, platforms string) error {
	version, err := pythonVersion(b.version)
	if err != nil {
		return err
	}

	name := "troupe_mq-" + version
	info := name + ".dist-info"

	sources := packageSources{"troupe_mq/bin/troupe": binary}
	sources.add("troupe_mq", "deploy/fixtures/python/troupe_mq", "__init__.py", "pytest_plugin.py", "py.typed")
	sources.add(info, "deploy/fixtures/python", "METADATA", "entry_points.txt")
	sources.add(info+"/licenses", ".", b.licenses...)
	files, err := sources.read(version)
	if err != nil {
		return err
	}

	wheel := []byte("Wheel-Version: 1.0\nGenerator: troupe\nRoot-Is-Purelib: false\n")
	for platform := range strings.SplitSeq(platforms, ".") {
		wheel = fmt.Appendf(wheel, "Tag: py3-none-%s\n", platform)
	}
	files = append(files, file{name: info + "/WHEEL", mode: 0o644, data: wheel})

	// RECORD cannot contain its own checksum, so its entry has neither a digest nor a size.
	record := []byte(info + "/RECORD,,\n")
	for _, f := range files {
		sum := sha256.Sum256(f.data)
		digest := base64.RawURLEncoding.EncodeToString(sum[:])
		record = fmt.Appendf(record, "%s,sha256=%s,%d\n", f.name, digest, len(f.data))
	}

	archive, err := encodeZip(append(files, file{name: info + "/RECORD", mode: 0o644, data: record}))
	if err != nil {
		return err
	}
	return b.write(name+"-py3-none-"+platforms+".whl", archive)
}

var releaseVersion = regexp.MustCompile(`^(\d+\.\d+\.\d+)(?:-(alpha|beta|rc)\.?(\d+))?(?:-SNAPSHOT-(\w+))?$`)

// pythonVersion converts a release version to the normalized form of PEP 440.
func pythonVersion(version string) (string, error) {
	m := releaseVersion.FindStringSubmatch(version)
	if m == nil {
		return "", fmt.Errorf("version %q has no equivalent in Python: use X.Y.Z or X.Y.Z-rc.N", version)
	}

	version = m[1] + map[string]string{"alpha": "a", "beta": "b", "rc": "rc"}[m[2]] + m[3]
	if commit := m[4]; commit != "" {
		version += ".dev0+g" + commit
	}
	return version, nil
}

// packageSources maps the names in an archive to paths in the repository.
type packageSources map[string]string

func (s packageSources) add(archiveDir, sourceDir string, names ...string) {
	for _, name := range names {
		s[path.Join(archiveDir, path.Base(name))] = path.Join(sourceDir, name)
	}
}

// read returns the files in lexical order, and replaces the manifest's version 0.0.0.
func (s packageSources) read(version string) (files []file, err error) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		f := file{name: name, mode: 0o644}
		f.data, err = os.ReadFile(s[name])
		if err != nil {
			return nil, err
		}

		switch path.Base(name) {
		case "troupe":
			f.mode = 0o755
		case "METADATA", "package.json":
			f.data = bytes.Replace(f.data, []byte("0.0.0"), []byte(version), 1)
		}
		files = append(files, f)
	}
	return files, nil
}

// encodeZip uses a constant modification time.
func encodeZip(files []file) ([]byte, error) {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	modified := time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

	for _, f := range files {
		header := &zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: modified}
		header.SetMode(fs.FileMode(f.mode))
		entry, err := w.CreateHeader(header)
		if err == nil {
			_, err = entry.Write(f.data)
		}
		if err != nil {
			return nil, err
		}
	}

	err := w.Close()
	return b.Bytes(), err
}
