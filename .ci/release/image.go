package main

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// Except for the licenses, the image has the files and settings of deploy/docker/Dockerfile.
const (
	repository = "ghcr.io/troupe-mq/troupe"
	userID     = 65532
	licenseDir = "usr/share/licenses/troupe/"
)

// writeImage writes an OCI layout archive with one image for each Linux binary.
func writeImage(version, commit string, artifacts []artifact) error {
	slices.SortStableFunc(artifacts, func(a, b artifact) int { return strings.Compare(a.Goarch, b.Goarch) })
	var images []mutate.IndexAddendum
	for _, a := range artifacts {
		if a.Type != "Binary" || a.Name != "troupe" || a.Goos != "linux" {
			continue
		}
		image, err := newImage(a, version, commit)
		if err != nil {
			return err
		}
		platform := &v1.Platform{OS: a.Goos, Architecture: a.Goarch}
		images = append(images, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: platform}})
	}
	dir, err := os.MkdirTemp("", "troupe-image")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if _, err := layout.Write(dir, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{
		Add: mutate.AppendManifests(empty.Index, images...),
		Descriptor: v1.Descriptor{Annotations: map[string]string{
			"org.opencontainers.image.ref.name": version, "io.containerd.image.name": repository + ":" + version,
		}},
	})); err != nil {
		return err
	}
	files, err := readTree(dir, "")
	if err != nil {
		return err
	}
	archive, err := encodeTar(files)
	if err != nil {
		return err
	}
	return writeArtifact("troupe_"+version+"_image.tar", archive)
}

func newImage(binary artifact, version, commit string) (v1.Image, error) {
	layer, err := newLayer(binary.Path)
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.ConfigFile(base, &v1.ConfigFile{
		OS: binary.Goos, Architecture: binary.Goarch, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:       fmt.Sprintf("%d:%[1]d", userID),
			Entrypoint: []string{"/troupe"},
			Cmd:        []string{"server"},
			Env:        []string{"TROUPE_DATA_DIR=/var/lib/troupe"},
			Volumes:    map[string]struct{}{"/var/lib/troupe": {}},
			ExposedPorts: map[string]struct{}{
				"9092/tcp": {}, "9093/tcp": {}, "9094/tcp": {}, "9095/tcp": {},
			},
			Healthcheck: &v1.HealthConfig{
				Test:     []string{"CMD", "/troupe", "cluster", "ready"},
				Interval: 5 * time.Second, Timeout: 3 * time.Second, StartPeriod: 30 * time.Second,
			},
			Labels: map[string]string{
				"org.opencontainers.image.source":   "https://github.com/troupe-mq/troupe",
				"org.opencontainers.image.version":  version,
				"org.opencontainers.image.revision": commit,
			},
		},
	})
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(image, layer)
}

func newLayer(binaryPath string) (v1.Layer, error) {
	binary, err := os.ReadFile(binaryPath)
	if err != nil {
		return nil, err
	}
	var certificates []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot express a partial distrust.
			certificates = append(certificates, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	var files []file
	for _, dir := range []string{
		"etc/", "etc/ssl/", "etc/ssl/certs/", "usr/", "usr/share/", "usr/share/licenses/", licenseDir, "var/", "var/lib/",
	} {
		files = append(files, file{name: dir, mode: 0o755})
	}
	for _, name := range []string{"LICENSE", ".task/package-docs/THIRD_PARTY_NOTICES"} {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		files = append(files, file{name: licenseDir + path.Base(name), mode: 0o644, data: text})
	}
	archive, err := encodeTar(append(files,
		file{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: certificates},
		file{name: "tmp/", mode: 0o755, owner: userID},
		file{name: "var/lib/troupe/", mode: 0o755, owner: userID},
		file{name: "troupe", mode: 0o755, data: binary},
	))
	if err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil },
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}
