package manifest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"os"

	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
)

// tableSet maps each table ID to the manifest change that created it.
type tableSet map[uint64]*pb.ManifestChange

// The manifest is an 8-byte header followed by change set records. A torn record marks the end.
//
//	0         4          8
//	+---------+----------+------------------------+
//	| bytes:4 | crc32c:4 | pb.ManifestChangeSet   |
//	+---------+----------+------------------------+
const (
	fileHeaderBytes   = 8
	recordHeaderBytes = 8
)

// emptyChangeBody distinguishes an empty change from zeros. It encodes the value 1 in the protobuf
// field 15, which Badger ignores.
const emptyChangeBody = "\x78\x01"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// readManifest returns the manifest's tables before and after its last change.
func readManifest(manifest io.ReaderAt) (before, now tableSet, err error) {
	r := bufio.NewReader(io.NewSectionReader(manifest, fileHeaderBytes, math.MaxInt64-fileHeaderBytes))
	before, now = tableSet{}, tableSet{}
	var last *pb.ManifestChangeSet

	for {
		changes, err := readChangeSet(r)
		if errors.Is(err, io.EOF) {
			maps.Copy(now, before)
			now.apply(last)
			return before, now, nil
		}
		if err != nil {
			return nil, nil, fmt.Errorf("read Badger manifest: %w", err)
		}
		if proto.Size(changes) == 0 {
			continue // After a power loss, an unwritten record can read as zeros.
		}

		before.apply(last)
		last = changes
	}
}

// readChangeSet reads the next record. It returns io.EOF if no complete record remains.
func readChangeSet(r io.Reader) (*pb.ManifestChangeSet, error) {
	head := make([]byte, recordHeaderBytes)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, truncationAsEOF(err)
	}

	body, err := io.ReadAll(io.LimitReader(r, int64(binary.BigEndian.Uint32(head))))
	switch {
	case err != nil:
		return nil, err
	case len(body) < int(binary.BigEndian.Uint32(head)):
		return nil, io.EOF
	case crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(head[4:]):
		return nil, fmt.Errorf("%w: manifest record checksum mismatch", storage.ErrCorrupt)
	}

	changes := &pb.ManifestChangeSet{}
	return changes, proto.Unmarshal(body, changes)
}

// maxTornRecordBytes limits the length that FindTornRecord accepts. It suffices for thousands of
// tables, and makes it unlikely that garbage is mistaken for a record header.
const maxTornRecordBytes = 64 << 10

// FindTornRecord returns the offset of the last record in a manifest's content if the record has a
// plausible header and an incomplete body, and all earlier records are intact.
func FindTornRecord(content []byte) (offset int, found bool) {
	if len(content) < fileHeaderBytes {
		return 0, false
	}

	var err error
	r := bytes.NewReader(content[fileHeaderBytes:])
	for err == nil {
		offset = len(content) - r.Len()
		_, err = readChangeSet(r)
	}

	// Badger writes the first record before it renames the file, so that record cannot be torn.
	tail := content[offset:]
	if !errors.Is(err, io.EOF) || offset == fileHeaderBytes || len(tail) < recordHeaderBytes {
		return 0, false
	}
	return offset, binary.BigEndian.Uint32(tail) <= maxTornRecordBytes
}

func truncationAsEOF(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return io.EOF
	}
	return err
}

func (t tableSet) apply(changes *pb.ManifestChangeSet) {
	for _, c := range changes.GetChanges() {
		if c.Op == pb.ManifestChange_DELETE {
			delete(t, c.Id)
		} else {
			t[c.Id] = c
		}
	}
}

// without returns the tables of t that are not in others.
func (t tableSet) without(others tableSet) tableSet {
	rest := maps.Clone(t)
	maps.DeleteFunc(rest, func(id uint64, _ *pb.ManifestChange) bool { return others[id] != nil })
	return rest
}

// revertChange appends and syncs a record that changes the table set from now back to before.
func revertChange(manifest *os.File, before, now tableSet) error {
	changes := &pb.ManifestChangeSet{}
	for _, c := range before.without(now) {
		changes.Changes = append(changes.Changes, c)
	}
	for id := range now.without(before) {
		changes.Changes = append(changes.Changes, &pb.ManifestChange{Id: id, Op: pb.ManifestChange_DELETE})
	}
	if len(changes.Changes) == 0 {
		changes.ProtoReflect().SetUnknown([]byte(emptyChangeBody))
	}

	body, err := proto.Marshal(changes)
	if err != nil {
		return err
	}

	record := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	record = binary.BigEndian.AppendUint32(record, crc32.Checksum(body, castagnoli))
	if _, err := manifest.Write(append(record, body...)); err != nil {
		return fmt.Errorf("revert manifest change: %w", err)
	}
	return manifest.Sync()
}
