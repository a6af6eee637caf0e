package badger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
)

// oneTableStore is a closed store whose only table has ID 1. Its manifest has two records: the
// empty initial record, and the creation of that table.
type oneTableStore struct {
	t        *testing.T
	dir      string
	state    storage.State
	manifest []byte
	table    []byte
}

func newOneTableStore(t *testing.T) oneTableStore {
	t.Helper()
	dir := t.TempDir()
	log := newLogGenerator(1, retainAll, 100)
	o := testOptions(t, dir)
	o.disableCompactions = true
	s := mustOpenWith(t, o)
	mustWrite(t, s, log.nextAppend(100))
	mustClose(t, s)

	manifest, manifestErr := os.ReadFile(filepath.Join(dir, badger.ManifestFilename))
	table, tableErr := os.ReadFile(tableFile(dir, 1))
	if err := errors.Join(manifestErr, tableErr); err != nil {
		t.Fatal(err)
	}
	return oneTableStore{t: t, dir: dir, state: log.state, manifest: manifest, table: table}
}

// replace writes a new file, so that hard links retain the previous content.
func (s oneTableStore) replace(name string, parts ...[]byte) {
	s.t.Helper()
	if err := replaceFile(filepath.Join(s.dir, name), slices.Concat(parts...)); err != nil {
		s.t.Fatal(err)
	}
}

func (s oneTableStore) encodeRecord(changes ...*pb.ManifestChange) []byte {
	s.t.Helper()
	body, err := proto.Marshal(&pb.ManifestChangeSet{Changes: changes})
	if err != nil {
		s.t.Fatal(err)
	}
	record := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	record = binary.BigEndian.AppendUint32(record, crc32.Checksum(body, castagnoli))
	return append(record, body...)
}

func (s oneTableStore) checkIntact(o Options) {
	s.t.Helper()
	opened := mustOpenWith(s.t, o)
	defer mustClose(s.t, opened)

	states := mustReplicas(s.t, opened)
	if len(states) != 1 {
		s.t.Fatalf("got replicas %+v, want one", states)
	}
	if got := states[0].Last; got != s.state.Last {
		s.t.Errorf("the log ends at %v, want %v", got, s.state.Last)
	}
}

// The process exited after the manifest change of a compaction, before it deleted the input table.
func TestOpenChecksTablesOfInterruptedCompaction(t *testing.T) {
	for _, name := range []string{"000001.sst", "000002.sst"} {
		t.Run(name, func(t *testing.T) {
			s := newOneTableStore(t)
			s.replace("000002.sst", s.table)
			s.replace(badger.ManifestFilename, s.manifest, s.encodeRecord(
				&pb.ManifestChange{Id: 2, Op: pb.ManifestChange_CREATE, Level: 6},
				&pb.ManifestChange{Id: 1, Op: pb.ManifestChange_DELETE},
			))
			corrupt := bytes.Clone(s.table)
			corrupt[len(corrupt)-4] ^= 0b11 // the length of the index checksum
			s.replace(name, corrupt)

			o := testOptions(t, s.dir)
			_, err := Open(o)
			checkCorrupt(t, "Open", err, "table "+name)

			corrupt[len(corrupt)-4] ^= 0b10 // Open corrects the remaining bit
			s.replace(name, corrupt)
			s.checkIntact(o)
		})
	}
}

// Badger has rewritten the manifest with a compaction that lost its output, and the process exited
// while it reverted that change. The torn record declares more bytes than the whole file has.
func TestOpenRepeatsTornManifestRevert(t *testing.T) {
	s := newOneTableStore(t)
	const fileHeaderBytes = 8
	tornRevert := []byte{0, 0, 0, 200, 1, 2, 3, 4, 5, 6}
	s.replace(badger.ManifestFilename+".backup", s.manifest)
	s.replace(badger.ManifestFilename, s.manifest[:fileHeaderBytes], s.encodeRecord(), tornRevert)

	s.checkIntact(testOptions(t, s.dir))
}

// After a truncation, Badger would delete the tables of the discarded records.
func TestOpenDoesNotTruncateCorruptManifest(t *testing.T) {
	for name, c := range map[string]struct {
		offset int // 8 is the first record, and 16 the second
		data   []byte
	}{
		"first record":        {offset: 8, data: []byte{0, 0, 0, 200, 1, 2, 3, 4}},
		"length":              {offset: 16, data: []byte{0, 0, 0, 200}},
		"length and checksum": {offset: 16, data: []byte("garbage!")},
	} {
		t.Run(name, func(t *testing.T) {
			s := newOneTableStore(t)
			copy(s.manifest[c.offset:], c.data)
			s.replace(badger.ManifestFilename, s.manifest)

			if _, err := Open(testOptions(t, s.dir)); !errors.Is(err, storage.ErrCorrupt) {
				t.Fatalf("Open = %v, want ErrCorrupt", err)
			}
			got, err := os.ReadFile(filepath.Join(s.dir, badger.ManifestFilename))
			if !bytes.Equal(got, s.manifest) {
				t.Errorf("got manifest %x and error %v, want %x", got, err, s.manifest)
			}
		})
	}
}
