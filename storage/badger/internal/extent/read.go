package extent

import (
	"os"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// Reader reads extents using at most one file descriptor. It is not safe for concurrent use.
type Reader struct {
	dir    *Dir
	number uint32
	file   *os.File
}

// NewReader returns a Reader. The caller must close it.
func (d *Dir) NewReader() *Reader { return &Reader{dir: d} }

// ReadAt fills b from the given offset within an extent. The caller must verify the data.
func (r *Reader) ReadAt(l Location, b []byte, offset int) error {
	if err := r.open(l.File); err != nil {
		return err
	}
	_, err := r.file.ReadAt(b, l.offset()+int64(offset))
	return err
}

// IsCached reports whether n bytes at an offset within an extent are in the page cache.
func (r *Reader) IsCached(l Location, offset, n int) bool {
	return r.open(l.File) == nil && files.IsCached(r.file, l.offset()+int64(offset), int64(n))
}

// Prefetch starts reading an extent into the page cache.
func (r *Reader) Prefetch(l Location) {
	if r.open(l.File) == nil {
		files.PrefetchRange(r.file, l.offset(), int64(l.Bytes))
	}
}

func (r *Reader) open(number uint32) (err error) {
	if r.file != nil && r.number == number {
		return nil
	}

	r.Close()
	if r.file, err = os.Open(r.dir.filePath(number)); err != nil {
		return err
	}
	r.number = number
	files.DisableReadahead(r.file) // adjacent extents are unrelated
	return nil
}

// Close closes the current file, if any.
func (r *Reader) Close() {
	if r.file != nil {
		_ = r.file.Close() // read-only
		r.file = nil
	}
}

// BlockBytes is the alignment of extents, and the unit of Location.Block.
const BlockBytes = blockBytes
