package extent

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	hugePageBytes = 2 << 20
	// directBufferBytes is the size of one direct write. Each waits for the disk, so it must be large
	// enough to amortize the latency of a network volume.
	directBufferBytes = 2 * hugePageBytes
)

// directWriter writes consecutive blocks of a file without the page cache (O_DIRECT). The writes
// are not durable until the file is synced. It is not safe for concurrent use.
type directWriter struct {
	file     *os.File // has O_DIRECT; nil after the file system has rejected a direct write
	fallback *os.File // the same file without O_DIRECT; not owned

	mapping []byte
	buffer  []byte // the unwritten data, in an aligned part of mapping
	offset  int64  // of buffer in the file
}

// openDirect returns a writer for f, or nil if direct I/O is unavailable. The caller must close it.
func openDirect(f *os.File) *directWriter {
	// A larger page could contain both direct and buffered blocks, which open(2) advises against.
	if os.Getpagesize() > blockBytes {
		return nil
	}

	file, err := os.OpenFile(f.Name(), os.O_WRONLY|unix.O_DIRECT, 0)
	if err != nil {
		return nil
	}

	// The mapping is outside Go's heap, where the buffer would also raise the heap target.
	mapping, err := unix.Mmap(-1, 0, directBufferBytes+hugePageBytes,
		unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		_ = file.Close()
		return nil
	}

	// A huge page is one DMA segment instead of 512. Ordinary pages also work.
	toAlignment := -uintptr(unsafe.Pointer(&mapping[0])) % hugePageBytes
	buffer := mapping[toAlignment:][:directBufferBytes:directBufferBytes]
	_ = unix.Madvise(buffer, unix.MADV_HUGEPAGE)

	return &directWriter{file: file, fallback: f, mapping: mapping, buffer: buffer[:0]}
}

// write writes the concatenated parts. The offset and their total size must be multiples of
// blockBytes.
func (w *directWriter) write(parts [][]byte, offset int64) error {
	w.buffer = w.buffer[:0]
	w.offset = offset

	for _, part := range parts {
		for len(part) > 0 {
			n := min(len(part), directBufferBytes-len(w.buffer))
			w.buffer = append(w.buffer, part[:n]...)
			part = part[n:]

			if len(w.buffer) < directBufferBytes {
				continue
			}
			if err := w.flush(); err != nil {
				return err
			}
		}
	}
	return w.flush()
}

func (w *directWriter) flush() error {
	data := w.buffer
	offset := w.offset
	w.buffer = w.buffer[:0]
	w.offset += int64(len(data))

	if w.file != nil {
		_, err := w.file.WriteAt(data, offset)
		if !errors.Is(err, unix.EINVAL) {
			return err
		}

		// The file system accepted O_DIRECT, but requires a larger alignment.
		_ = w.file.Close()
		w.file = nil
	}

	_, err := w.fallback.WriteAt(data, offset)
	return err
}

func (w *directWriter) close() {
	if w.file != nil {
		_ = w.file.Close()
	}
	_ = unix.Munmap(w.mapping)
}
