package manifest

import (
	"bytes"
	"errors"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2/z"
)

// deleted marks a value as a deletion, as Badger has it.
const deleted = 1 << 0

// missing returns the first key whose newest version is in old and not in made, which was made of
// it; nil if there is none. Deletions need not be there, and older versions are read by nobody.
func missing(old, made y.Iterator) []byte {
	var key []byte // with its version
	made.Rewind()
	for old.Rewind(); old.Valid(); old.Next() {
		if y.SameKey(old.Key(), key) {
			continue
		}
		key = y.SafeCopy(key, old.Key())
		if old.Value().Meta&deleted != 0 {
			continue
		}
		for made.Valid() && y.CompareKeys(made.Key(), key) < 0 {
			made.Next()
		}
		if !made.Valid() || !bytes.Equal(made.Key(), key) {
			return key
		}
	}
	return nil
}

// opened are tables that are read.
type opened struct {
	keys   y.Iterator // of all, in order, the newest version of each first
	counts []uint64   // of the keys in each
	files  []*z.MmapFile
}

func open(dir string, some tables) (*opened, error) {
	o := &opened{}
	levels := map[uint32][]*table.Table{}
	for id, c := range some {
		t, err := o.open(table.NewFilename(id, dir))
		if err != nil {
			return nil, errors.Join(err, o.close())
		}
		levels[c.Level] = append(levels[c.Level], t)
	}
	each := []y.Iterator{table.NewConcatIterator(nil, table.NOCACHE)} // one at least is needed
	for level, all := range levels {
		if level == 0 { // its tables overlap
			for _, t := range all {
				each = append(each, t.NewIterator(table.NOCACHE))
			}
			continue
		}
		slices.SortFunc(all, func(a, b *table.Table) int { return y.CompareKeys(a.Smallest(), b.Smallest()) })
		each = append(each, table.NewConcatIterator(all, table.NOCACHE))
	}
	o.keys = table.NewMergeIterator(each, false)
	return o, nil
}

func (o *opened) open(path string) (*table.Table, error) {
	file, err := z.OpenMmapFile(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	o.files = append(o.files, file)
	t, err := table.OpenTable(file, table.Options{ReadOnly: true, ChkMode: options.NoVerification, Compression: options.None})
	if err == nil {
		o.counts = append(o.counts, uint64(t.KeyCount()))
	}
	return t, err
}

// close closes the files as they are: Badger's way syncs each, and deletes it if nobody else has it
// open.
func (o *opened) close() (err error) {
	for _, f := range o.files {
		err = errors.Join(err, z.Munmap(f.Data), f.Fd.Close())
	}
	return err
}
