package bundle

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"time"
)

// File is one file in a support bundle.
type File struct {
	Name string
	Text []byte
}

// Write writes files as a gzipped tar archive with the top-level directory dir.
func Write(to io.Writer, dir string, files []File, modTime time.Time) error {
	compressed := gzip.NewWriter(to)
	t := tar.NewWriter(compressed)
	for _, f := range files {
		if err := t.WriteHeader(&tar.Header{
			Name: dir + "/" + f.Name, Mode: 0o600, Size: int64(len(f.Text)), ModTime: modTime,
		}); err != nil {
			return err
		}
		if _, err := t.Write(f.Text); err != nil {
			return err
		}
	}
	return errors.Join(t.Close(), compressed.Close())
}
