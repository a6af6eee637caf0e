package manifest

import (
	"bufio"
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
)

// tables are those that a list names: for the number of each, the change that put it there.
type tables map[uint64]*pb.ManifestChange

// The list is a log of changes behind a header of eight bytes; a change that a crash cut off ends
// it.
//
//	0         4          8
//	+---------+----------+------------------------+
//	| bytes:4 | crc32c:4 | pb.ManifestChangeSet   |
//	+---------+----------+------------------------+
const (
	listHeader   = 8
	changeHeader = 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// read returns the tables that a list names, and those that it named before its last change.
func read(list io.ReaderAt) (before, now tables, err error) {
	r := bufio.NewReader(io.NewSectionReader(list, listHeader, math.MaxInt64-listHeader))
	before, now = tables{}, tables{}
	var last *pb.ManifestChangeSet
	for {
		changes, err := next(r)
		if errors.Is(err, io.EOF) {
			maps.Copy(now, before)
			now.apply(last)
			return before, now, nil
		}
		if err != nil {
			return nil, nil, fmt.Errorf("read the list of tables: %w", err)
		}
		before.apply(last)
		last = changes
	}
}

// next reads a change; io.EOF if there is none that is whole.
func next(r io.Reader) (*pb.ManifestChangeSet, error) {
	head := make([]byte, changeHeader)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, ended(err)
	}
	body, err := io.ReadAll(io.LimitReader(r, int64(binary.BigEndian.Uint32(head))))
	switch {
	case err != nil:
		return nil, err
	case len(body) < int(binary.BigEndian.Uint32(head)):
		return nil, io.EOF
	case crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(head[4:]):
		return nil, errors.New("a change has a wrong checksum")
	}
	changes := &pb.ManifestChangeSet{}
	return changes, proto.Unmarshal(body, changes)
}

func ended(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return io.EOF
	}
	return err
}

func (t tables) apply(changes *pb.ManifestChangeSet) {
	for _, c := range changes.GetChanges() {
		if c.Op == pb.ManifestChange_DELETE {
			delete(t, c.Id)
		} else {
			t[c.Id] = c
		}
	}
}

// without returns the tables that others are not.
func (t tables) without(others tables) tables {
	rest := maps.Clone(t)
	maps.DeleteFunc(rest, func(id uint64, _ *pb.ManifestChange) bool { return others[id] != nil })
	return rest
}

// undo appends a change to a list that names the tables in now, after which it names those that it
// named before.
func undo(list *os.File, before, now tables) error {
	changes := &pb.ManifestChangeSet{}
	for _, c := range before.without(now) {
		changes.Changes = append(changes.Changes, c)
	}
	for id := range now.without(before) {
		changes.Changes = append(changes.Changes, &pb.ManifestChange{Id: id, Op: pb.ManifestChange_DELETE})
	}
	body, err := proto.Marshal(changes)
	if err != nil {
		return err
	}
	record := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	record = binary.BigEndian.AppendUint32(record, crc32.Checksum(body, castagnoli))
	if _, err := list.Write(append(record, body...)); err != nil {
		return fmt.Errorf("take a change of the list of tables back: %w", err)
	}
	return list.Sync()
}
