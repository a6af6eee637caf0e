package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const registry = "ghcr.io/troupe-mq/"

// variant defines the settings of an image (ADR 35). deploy/docker/rootfs.sh creates its files.
type variant struct {
	name       string // argument of deploy/docker/rootfs.sh
	repository string
	userID     int
	config     v1.Config
}

var healthCommand = []string{"CMD", "troupe", "cluster", "ready"}

var variants = []variant{{
	name: "minimal", repository: "troupe", userID: 65532,
	config: v1.Config{
		Entrypoint:   []string{"troupe"},
		Cmd:          []string{"server"},
		Env:          []string{"PATH=/usr/bin", "HOME=/home/troupe", "TROUPE_DATA_DIR=/var/lib/troupe"},
		WorkingDir:   "/home/troupe",
		Volumes:      map[string]struct{}{"/var/lib/troupe": {}},
		ExposedPorts: map[string]struct{}{"9092/tcp": {}, "9093/tcp": {}, "9094/tcp": {}, "9095/tcp": {}},
		Healthcheck: &v1.HealthConfig{
			Test: healthCommand, Interval: 5 * time.Second, Timeout: 3 * time.Second, StartPeriod: 30 * time.Second,
		},
	},
}, {
	name: "kafka", repository: "troupe-kafka", userID: 1000,
	config: v1.Config{
		Cmd: []string{"/etc/kafka/docker/run"},
		Env: []string{
			"PATH=/usr/local/bin:/usr/bin:/opt/kafka/bin", "HOME=/home/appuser",
			"TROUPE_ENDPOINTS_FILE=/dev/shm/troupe-endpoints.json", // writable even with a read-only root
		},
		WorkingDir:   "/home/appuser",
		Volumes:      map[string]struct{}{"/var/lib/kafka/data": {}},
		ExposedPorts: map[string]struct{}{"9092/tcp": {}},
		// There is no timeout, because a health check in a Compose file would inherit it.
		Healthcheck: &v1.HealthConfig{Test: healthCommand, Interval: 2 * time.Second, StartPeriod: time.Minute},
	},
}}

// imageBuild holds the inputs of the images.
type imageBuild struct {
	version, commit string
	binaries        map[string]string // paths by architecture
	licenses        []string          // paths
}

// writeReleaseImages adds the images of the Linux binaries to dist. It also adds the shell's SBOM
// and, as its licenses require, its source code.
func writeReleaseImages(version, commit string, artifacts []artifact) error {
	build := imageBuild{
		version: version, commit: commit, binaries: map[string]string{},
		licenses: releaseLicenses,
	}
	for _, a := range artifacts {
		if a.Type == "Binary" && a.Name == "troupe" && a.Goos == "linux" {
			build.binaries[a.Goarch] = a.Path
		}
	}
	if len(build.binaries) == 0 {
		return nil
	}

	if err := build.writeArchives(writeArtifact); err != nil {
		return err
	}

	debian, err := openDebianArchive()
	if err != nil {
		return err
	}
	sources, err := debian.readSources()
	if err != nil {
		return err
	}
	if err := writeShellSBOM(version, sources); err != nil {
		return err
	}

	archive, err := encodeTar(sources)
	if err != nil {
		return err
	}
	return writeArtifact("troupe-kafka_"+version+"_sources.tar", archive)
}

// writeLocalImages writes the images of one Linux binary to dir, without third-party notices.
func writeLocalImages(binary, version, dir string) error {
	goos, goarch, err := readTarget(binary)
	if err != nil {
		return err
	}
	if goos != "linux" || (goarch != "amd64" && goarch != "arm64") {
		return fmt.Errorf("%s is built for %s/%s, but an image requires linux/amd64 or linux/arm64", binary, goos, goarch)
	}

	build := imageBuild{
		version:  version,
		binaries: map[string]string{goarch: binary},
		licenses: []string{"LICENSE"},
	}
	return build.writeArchives(func(name string, data []byte) error {
		return os.WriteFile(path.Join(dir, name), data, 0o644)
	})
}

// writeArchives calls write with one archive per variant, which contains all architectures.
func (b imageBuild) writeArchives(write func(name string, data []byte) error) error {
	debian, err := openDebianArchive()
	if err != nil {
		return err
	}
	packageDir, err := os.MkdirTemp("", "troupe-packages")
	if err != nil {
		return err
	}
	defer os.RemoveAll(packageDir)
	if err := debian.unpackBinaries(packageDir); err != nil {
		return err
	}

	images := map[string][]v1.Image{}
	for _, arch := range slices.Sorted(maps.Keys(b.binaries)) {
		binary, err := newBinaryLayer(b.binaries[arch], b.licenses)
		if err != nil {
			return err
		}
		for _, v := range variants {
			image, err := b.newImage(v, arch, packageDir, binary)
			if err != nil {
				return err
			}
			images[v.name] = append(images[v.name], image)
		}
	}

	for _, v := range variants {
		archive, err := encodeImages(registry+v.repository, b.version, images[v.name])
		if err != nil {
			return err
		}
		if err := write(v.repository+"_"+b.version+"_image.tar", archive); err != nil {
			return err
		}
	}
	return nil
}

func (b imageBuild) newImage(v variant, arch, packageDir string, binary v1.Layer) (v1.Image, error) {
	layer, err := newVariantLayer(v, arch, packageDir)
	if err != nil {
		return nil, err
	}

	config := v.config
	config.User = fmt.Sprintf("%d:%[1]d", v.userID)
	config.Labels = map[string]string{
		"org.opencontainers.image.source":   "https://github.com/troupe-mq/troupe",
		"org.opencontainers.image.version":  b.version,
		"org.opencontainers.image.revision": b.commit,
	}

	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.ConfigFile(base, &v1.ConfigFile{
		OS: "linux", Architecture: arch, RootFS: v1.RootFS{Type: "layers"}, Config: config,
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(image, binary, layer)
}

// encodeImages returns an OCI layout archive. The archive also has the manifest.json that Docker's
// classic image store requires. That store has one architecture per tag, so the tags of all images
// but the first end with the architecture.
func encodeImages(repository, tag string, images []v1.Image) ([]byte, error) {
	name := repository + ":" + tag
	var index v1.ImageIndex = empty.Index
	var classic tarball.Manifest
	for i, image := range images {
		config, configErr := image.ConfigFile()
		manifest, manifestErr := image.Manifest()
		if err := cmp.Or(configErr, manifestErr); err != nil {
			return nil, err
		}

		index = mutate.AppendManifests(index,
			mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: config.Platform()}})

		entry := tarball.Descriptor{Config: blobPath(manifest.Config), RepoTags: []string{name}}
		if i > 0 {
			entry.RepoTags[0] += "-" + config.Architecture
		}
		for _, layer := range manifest.Layers {
			entry.Layers = append(entry.Layers, blobPath(layer))
		}
		classic = append(classic, entry)
	}

	dir, err := os.MkdirTemp("", "troupe-image")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if _, err := layout.Write(dir, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{
		Add: index,
		Descriptor: v1.Descriptor{Annotations: map[string]string{
			"org.opencontainers.image.ref.name": tag, "io.containerd.image.name": name,
		}},
	})); err != nil {
		return nil, err
	}

	files, err := readTree(dir, "")
	if err != nil {
		return nil, err
	}
	manifest, err := json.Marshal(classic)
	if err != nil {
		return nil, err
	}
	return encodeTar(append(files, file{name: "manifest.json", mode: 0o644, data: manifest}))
}

func blobPath(d v1.Descriptor) string { return path.Join("blobs", d.Digest.Algorithm, d.Digest.Hex) }
