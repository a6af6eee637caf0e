package bundle

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"time"
)

// File is one of a bundle.
type File struct {
	Name string
	Text []byte
}

// Write packs files, below a directory, as a gzipped tar.
func Write(to io.Writer, dir string, files []File, at time.Time) error {
	packed := gzip.NewWriter(to)
	t := tar.NewWriter(packed)
	for _, f := range files {
		if err := t.WriteHeader(&tar.Header{Name: dir + "/" + f.Name, Mode: 0o600, Size: int64(len(f.Text)), ModTime: at}); err != nil {
			return err
		}
		if _, err := t.Write(f.Text); err != nil {
			return err
		}
	}
	return errors.Join(t.Close(), packed.Close())
}

// Redact gives all names in the files others. What stands in one file is learned for all.
func Redact(files []File) {
	var n Names
	for _, f := range files {
		n.Learn(string(f.Text))
	}
	for i := range files {
		files[i].Text = []byte(n.Hide(string(files[i].Text)))
	}
}
