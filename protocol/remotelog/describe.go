package remotelog

import (
	"encoding/binary"
	"fmt"
)

// ReadRef reconstructs the reference of a stored segment or page, and verifies the object's index
// against the digest in its key. size is the object's size, and read returns a byte range of it. The
// caller must set the Created field of a segment's Ref.
func ReadRef(key string, size int64, read func(offset, length int64) ([]byte, error)) (Ref, error) {
	name, ok := ParseName(key)
	if !ok {
		return Ref{}, fmt.Errorf("key %s does not name a segment or a manifest page", key)
	}
	suffix, err := readIndexBytes(size, read)
	if err != nil {
		return Ref{}, err
	}
	indexBytes := int64(len(suffix))
	ref := Ref{
		Key: key, Level: name.Level, Start: name.Start, End: name.End, Bytes: size - indexBytes,
		IndexBytes: indexBytes, MaxTimestamp: -1, Digest: name.Digest,
	}

	if name.Level > 0 {
		children, err := ParsePage(ref, suffix)
		if err != nil {
			return Ref{}, err
		}
		_, summary := EncodePage(children)
		ref.Bytes = summary.Bytes
		ref.MaxTimestamp = summary.MaxTimestamp
		ref.Created = summary.Created
		return ref, nil
	}

	index, err := ParseIndex(ref, suffix)
	if err != nil {
		return Ref{}, err
	}
	for _, block := range index.Blocks {
		ref.MaxTimestamp = max(ref.MaxTimestamp, block.MaxTimestamp)
	}
	return ref, nil
}

// readIndexBytes returns the unverified metadata section and footer of an object.
func readIndexBytes(size int64, read func(offset, length int64) ([]byte, error)) ([]byte, error) {
	if size < footerBytes {
		return nil, corruptf("an object of %d bytes has no footer", size)
	}
	footer, err := read(size-footerBytes, footerBytes)
	if err != nil {
		return nil, err
	}

	length := int64(binary.BigEndian.Uint32(footer)) + footerBytes
	if length > size {
		return nil, corruptf("an index of %d bytes does not fit into an object of %d bytes", length, size)
	}
	return read(size-length, length)
}
