package main

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const licenseDir = "usr/share/licenses/troupe/"

// newBinaryLayer returns the layer that the variants share: the binary, its licenses and the CA
// certificates.
func newBinaryLayer(binaryPath string, licenses []string) (v1.Layer, error) {
	binary, err := os.ReadFile(binaryPath)
	if err != nil {
		return nil, err
	}

	var certificates []byte
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot express a partial distrust.
			block := &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}
			certificates = append(certificates, pem.EncodeToMemory(block)...)
		}
	}

	var files []file
	for _, dir := range []string{
		"etc/", "etc/ssl/", "etc/ssl/certs/", "usr/", "usr/bin/", "usr/share/", "usr/share/licenses/", licenseDir,
	} {
		files = append(files, file{name: dir, mode: 0o755})
	}

	for _, name := range licenses {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		files = append(files, file{name: licenseDir + path.Base(name), mode: 0o644, data: text})
	}

	return newLayer(append(files,
		file{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: certificates},
		file{name: "usr/bin/troupe", mode: 0o755, data: binary},
	))
}

// newVariantLayer returns a layer with the files that deploy/docker/rootfs.sh creates.
func newVariantLayer(v variant, arch, packageDir string) (v1.Layer, error) {
	dir, err := os.MkdirTemp("", "troupe-rootfs")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := runScript("deploy/docker/rootfs.sh", dir, v.name, arch, packageDir); err != nil {
		return nil, err
	}

	var files []file
	root := os.DirFS(dir)
	err = fs.WalkDir(root, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		f, err := readEntry(root, name, v.userID)
		files = append(files, f)
		return err
	})
	if err != nil {
		return nil, err
	}
	return newLayer(files)
}

// readEntry reads a file, directory or symbolic link. Its owner is userID if it is group-writable,
// and root otherwise.
func readEntry(root fs.FS, name string, userID int) (file, error) {
	info, err := fs.Lstat(root, name)
	if err != nil {
		return file{}, err
	}

	f := file{name: name, mode: int64(info.Mode().Perm())}
	if info.Mode()&fs.ModeSymlink != 0 {
		f.link, err = fs.ReadLink(root, name)
		return f, err
	}

	if info.Mode()&fs.ModeSticky != 0 {
		f.mode |= 0o1000
	}
	if f.mode&0o020 != 0 {
		f.owner = userID
	}

	if info.IsDir() {
		f.name += "/"
		return f, nil
	}
	f.data, err = fs.ReadFile(root, name)
	return f, err
}

func newLayer(files []file) (v1.Layer, error) {
	archive, err := encodeTar(files)
	if err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil },
		tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
}

func runScript(name string, args ...string) error {
	output, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, output)
	}
	return nil
}
