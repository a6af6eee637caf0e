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

// logHeaderBytes lie before the first entry of a file of the value log.
const logHeaderBytes = 20

// maxKeyBytes is how long a key may be, as Badger has it.
const maxKeyBytes = 1 << 16

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ReadableUpTo returns how far a file of the value log can be read one entry after the other, which
// is all that Badger sees of it when it cuts a file off or rewrites it, and where what was written
// ends, which is not before that. Behind a damaged entry there may be others, which are read by
// where they lie.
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
	written, err = lastWritten(f, end)
	return end, written, err
}

// readEntry returns how long the next entry is, 0 if there is none that is whole in so many bytes.
func readEntry(r *bufio.Reader, left int64) (int64, error) {
	head, err := r.Peek(int(min(left, marksBytes+3*binary.MaxVarintLen64)))
	if err != nil || len(head) <= marksBytes {
		return 0, err
	}
	at := marksBytes
	var lengths [3]uint64 // of the key and of the value, and when it expires
	for i := range lengths {
		v, n := binary.Uvarint(head[at:])
		if n <= 0 {
			return 0, nil
		}
		lengths[i], at = v, at+n
	}
	key, value := lengths[0], lengths[1]
	if key == 0 || key > maxKeyBytes || value > uint64(left) || int64(at)+int64(key+value)+sumBytes > left {
		return 0, nil
	}
	n := int64(at) + int64(key+value)
	sum, want := crc32.New(castagnoli), make([]byte, sumBytes)
	if _, err := io.CopyN(sum, r, n); err != nil {
		return 0, err
	}
	if _, err := io.ReadFull(r, want); err != nil || sum.Sum32() != binary.BigEndian.Uint32(want) {
		return 0, err
	}
	return n + sumBytes, nil
}

// lastWritten returns where the last byte from a place on ends that is not zero, or that place.
func lastWritten(f *os.File, from int64) (end int64, err error) {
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
		if from += int64(n); errors.Is(err, io.EOF) {
			return end, nil
		}
		if err != nil {
			return end, err
		}
	}
}
