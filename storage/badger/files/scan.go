package files

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"syscall"
)

// logHeaderBytes is the size of a value log file header.
const logHeaderBytes = 20

// maxKeyBytes is Badger's key size limit.
const maxKeyBytes = 1 << 16

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ReadableUpTo scans a value log file. end is the offset after the last consecutive valid entry;
// Badger ignores the rest when it truncates the file. written, at least end, is the end
// of nonzero data. Entries between them may still be readable by offset.
func ReadableUpTo(path string) (end, written int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return 0, 0, err
	}

	r := bufio.NewReaderSize(f, 256<<10)
	if _, err := r.Discard(logHeaderBytes); errors.Is(err, io.EOF) {
		return info.Size(), info.Size(), nil
	} else if err != nil {
		return 0, 0, err
	}

	end = logHeaderBytes
	for {
		n, err := readEntry(r, info.Size()-end)
		if err != nil {
			return end, end, err
		}
		if n == 0 {
			break
		}
		end += n
	}

	written, err = endOfNonzeroData(f, end)
	return end, written, err
}

// readEntry verifies the next entry and returns its length, or 0 if it is invalid or longer than
// remaining.
func readEntry(r *bufio.Reader, remaining int64) (int64, error) {
	head, err := r.Peek(int(min(remaining, maxEntryHeaderBytes)))
	_, _, n := parseEntryHeader(head, remaining)
	if err != nil || n == 0 {
		return 0, err
	}

	sum := crc32.New(castagnoli)
	want := make([]byte, checksumBytes)
	if _, err := io.CopyN(sum, r, n); err != nil {
		return 0, err
	}
	if _, err := io.ReadFull(r, want); err != nil || sum.Sum32() != binary.BigEndian.Uint32(want) {
		return 0, err
	}
	return n + checksumBytes, nil
}

// endOfNonzeroData returns the offset after the file's last nonzero byte, or from if that is
// greater.
func endOfNonzeroData(f *os.File, from int64) (end int64, err error) {
	end = from
	for b := make([]byte, 64<<10); ; {
		if data, err := nextData(f, from); err == nil {
			from = data // Badger's files are sparse
		} else if errors.Is(err, syscall.ENXIO) {
			return end, nil
		}

		n, err := f.ReadAt(b, from)
		if rest := bytes.TrimRight(b[:n], "\x00"); len(rest) > 0 {
			end = from + int64(len(rest))
		}
		from += int64(n)
		if errors.Is(err, io.EOF) {
			return end, nil
		}
		if err != nil {
			return end, err
		}
	}
}
