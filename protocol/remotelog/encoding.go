package remotelog

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/troupe-mq/troupe/protocol/varint"
)

// ErrCorrupt is wrapped by the errors for data that fails verification.
var ErrCorrupt = errors.New("corrupt object")

func corruptf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

// Every object ends with a metadata section and a footer. The footer contains the section's length
// and checksum, the format version and the magic string, with 4 bytes each.
const (
	footerBytes   = 16
	formatVersion = 2
	segmentMagic  = "TRSG"
	pageMagic     = "TRMF"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// appendFooter appends the footer for the metadata section b[start:].
func appendFooter(b []byte, start int, magic string) []byte {
	for _, v := range []uint32{uint32(len(b) - start), checksum(b[start:]), formatVersion} {
		b = binary.BigEndian.AppendUint32(b, v)
	}
	return append(b, magic...)
}

// metadataSection verifies and returns the metadata section at the end of b.
func metadataSection(b []byte, magic string) ([]byte, error) {
	end := len(b) - footerBytes
	if end < 0 || string(b[end+12:]) != magic {
		return nil, corruptf("footer does not end in %q", magic)
	}

	if v := binary.BigEndian.Uint32(b[end+8:]); v != formatVersion {
		return nil, fmt.Errorf("unsupported object format version %d: this build reads version %d", v, formatVersion)
	}

	start := int64(end) - int64(binary.BigEndian.Uint32(b[end:]))
	if start < 0 || checksum(b[start:end]) != binary.BigEndian.Uint32(b[end+4:]) {
		return nil, corruptf("metadata checksum mismatch")
	}
	return b[start:end], nil
}

// digest identifies an object by its metadata section and footer, which contain the checksums of all
// other content.
func digest(index []byte) uint64 {
	sum := sha256.Sum256(index)
	return binary.BigEndian.Uint64(sum[:])
}

// referencedSection is like metadataSection, and also verifies that b ends with the section that r
// identifies.
func referencedSection(r Ref, b []byte, magic string) ([]byte, error) {
	section, err := metadataSection(b, magic)
	if err != nil {
		return nil, err
	}
	size := len(section) + footerBytes
	if int64(size) != r.IndexBytes || digest(b[len(b)-size:]) != r.Digest {
		return nil, corruptf("the content differs from the content that was uploaded for this reference")
	}
	return section, nil
}

func readText(d *varint.Reader) string {
	n := d.Count(1)
	s := string(d.Rest[:n])
	d.Rest = d.Rest[n:]
	return s
}
