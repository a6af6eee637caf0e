package badger

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/carve"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
)

// ReadDamagedFile returns the contents of a file, with zeros in place of unreadable blocks. A missing
// file is empty.
func ReadDamagedFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	b := make([]byte, info.Size())
	return b, readDamaged(path, b, 0)
}

// readDamaged reads into b, which must contain zeros. It skips missing and unreadable bytes, so that they
// fail their checksums, and returns only transient errors.
func readDamaged(path string, b []byte, at int64) error {
	f, err := os.Open(path)
	if err == nil {
		defer f.Close()
		var n int
		for n, err = f.ReadAt(b, at); errors.Is(err, syscall.EIO); n, err = f.ReadAt(b, at) {
			// Continue at the block that follows the unreadable byte.
			n += int(extent.BlockBytes - (at+int64(n))%extent.BlockBytes)
			b = b[min(n, len(b)):]
			at += int64(n)
		}
	}

	if errors.Is(classifyReadError(err), errTransient) {
		return err
	}
	return nil
}

// Meta flags of a Badger value.
const (
	bitDelete       = 1 << 0
	bitValuePointer = 1 << 1 // the value is a file number, an entry length and an offset
)

// indexItem is the latest known version of a key.
type indexItem struct {
	version          uint64
	deleted, inTable bool
	inline           []byte
	at               files.ValueLocation // if inline is nil
}

func newIndexItem(versionedKey []byte, meta byte, value []byte) indexItem {
	item := indexItem{version: y.ParseTs(versionedKey), deleted: meta&bitDelete != 0}
	if meta&bitValuePointer != 0 && len(value) == 12 {
		u32 := binary.NativeEndian.Uint32
		file := u32(value)
		length := u32(value[4:])
		offset := u32(value[8:])
		item.at, _ = files.ValueAt(file, offset, length, len(versionedKey))
	} else {
		item.inline = bytes.Clone(value)
	}
	return item
}

// locatePack returns the pack of an 'L' key. If its location is invalid, reading it fails.
func (i indexItem) locatePack(key []byte) packRef {
	p := parsePackKey(key)
	p.value = i.at
	p.bytes = i.at.Bytes
	if i.inline != nil {
		p.extent, _ = decodeLocation(i.inline)
		p.bytes = int(p.extent.Bytes)
	}
	return p
}

// addItem indexes an item unless a later version is known.
func (d *DamagedStore) addItem(key []byte, item indexItem) {
	if item.version >= d.index[string(key)].version {
		d.index[string(key)] = item
	}
}

// readSealed returns the sealed value of a key, or nil if it is missing or has more than one corrupt bit.
func (d *DamagedStore) readSealed(key []byte) ([]byte, error) {
	item, exists := d.index[string(key)]
	if !exists || item.deleted {
		return nil, nil
	}

	value := item.inline
	path := "index"
	if value == nil {
		value = make([]byte, item.at.Bytes)
		path = files.ValueLogPath(d.options.Dir, item.at.File)
		if err := readDamaged(path, value, item.at.Offset); err != nil {
			return nil, err
		}
	}

	_, err := unsealValue(value)
	if err != nil && len(value) > sealBytes {
		corrected := carve.CorrectBit(value[sealBytes:], binary.BigEndian.Uint32(value[4:]))
		if corrected {
			d.addProblemf(path, "corrected a single-bit error")
			_, err = unsealValue(value)
		}
	}

	if err != nil {
		d.addProblemf(path, "value of key %c %x: %v", key[0], key[1:], err)
		return nil, nil
	}
	return value, nil
}

// readTables indexes all tables, because a corrupt manifest can omit some. Versions supersede the keys of
// obsolete tables.
func (d *DamagedStore) readTables() error {
	dir := d.options.Dir
	paths, err := files.List(dir, "*.sst")
	if err != nil {
		return err
	}

	listed, manifestErr := checkManifest(dir, badger.DefaultOptions(dir).WithLogger(nil))
	if errors.Is(manifestErr, storage.ErrCorrupt) {
		d.addProblemf(badger.ManifestFilename, "missing or corrupt; reading all tables")
	} else if manifestErr != nil {
		return manifestErr
	}

	required := make(map[string]bool) // an unlisted table may be incomplete
	for _, path := range paths {
		required[path] = manifestErr != nil
	}
	for _, id := range listed {
		required[tableFile(dir, id)] = true
	}

	for _, path := range slices.Sorted(maps.Keys(required)) {
		data, err := ReadDamagedFile(path)
		if err != nil {
			return err
		}

		corrected := carve.CorrectTable(data)
		lost := carve.ReadTable(data, func(key []byte, v y.ValueStruct) {
			item := newIndexItem(key, v.Meta, v.Value)
			item.inTable = true
			d.addItem(y.ParseKey(key), item)
			d.Version = max(d.Version, item.version)
		})

		if required[path] && len(lost) > 0 {
			d.addProblemf(path, "the index table is missing or has corrupt blocks")
			d.lostKeys = append(d.lostKeys, lost...)
		} else if corrected {
			d.addProblemf(path, "corrected a single-bit error")
		}
	}
	return nil
}

func (d *DamagedStore) readMemtableLogs() error {
	paths, err := files.List(d.options.Dir, "*.mem")
	for _, path := range paths {
		data, readErr := ReadDamagedFile(path)
		d.readMemtableLog(path, data)
		err = cmp.Or(err, readErr)
	}
	return err
}

// readMemtableLog indexes the entries up to the last commit marker. It continues after corrupt entries.
func (d *DamagedStore) readMemtableLog(path string, data []byte) {
	uncommitted := make(map[string]indexItem)
	skipped := false
	written := len(bytes.TrimRight(data, "\x00"))
	for at := logHeaderBytes; at < written; {
		r := bytes.NewReader(data[at:])
		meta, key, value, ok := readLogEntry(r, data)

		// The lengths of a corrupt entry cannot be trusted, so the next entry could start at any
		// byte.
		if !ok || len(key) <= versionBytes {
			skipped = true
			at++
			continue
		}

		at = len(data) - r.Len()
		if meta&bitFinTxn == 0 {
			uncommitted[string(y.ParseKey(key))] = newIndexItem(key, meta, value)
			continue
		}

		version := y.ParseTs(key)

		// The skipped bytes may have held keys of this transaction, or entire earlier transactions.
		if skipped {
			d.addProblemf(path, "the index log is corrupt before byte %d", at)
			d.lostUpTo = max(d.lostUpTo, version)
			d.Version = max(d.Version, version)
		}

		d.advanceVersion(decodePrevVersion(uncommitted[string(versionKey)].inline, version), version)
		for key, item := range uncommitted {
			d.addItem([]byte(key), item)
		}

		clear(uncommitted)
		skipped = false
	}
}

// The search reads a file in windows, which overlap by the size of a checkpoint chunk with its key.
const (
	searchWindowBytes  = 16 << 20
	searchOverlapBytes = chunkBytes + 1<<10
)

// searchDataFiles finds the packs and checkpoints whose index records are lost, by their checksums.
func (d *DamagedStore) searchDataFiles() error {
	logs, err := files.List(d.options.Dir, "*.vlog")
	extents, extentErr := files.List(filepath.Join(d.options.Dir, extentDirName), "*.ext")
	if !errors.Is(extentErr, fs.ErrNotExist) {
		err = cmp.Or(err, extentErr)
	}
	if err != nil {
		return err
	}

	buffer := make([]byte, searchWindowBytes+searchOverlapBytes)
	for _, path := range append(logs, extents...) {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		for at := int64(0); at < info.Size(); {
			window := buffer[:min(int64(len(buffer)), info.Size()-at)]
			clear(window)
			if err := readDamaged(path, window, at); err != nil {
				return err
			}
			n := d.searchWindow(path, window, at)
			d.options.OnRead(n)
			at += int64(n)
		}
	}
	return nil
}

// searchWindow searches a part of a file that starts at offset base, and returns the number of bytes
// that it covered. It skips the data of each pack, in which a client could have imitated a header.
// It cannot skip the remains of a deleted pack whose header is gone, so it can find an imitation.
func (d *DamagedStore) searchWindow(path string, window []byte, base int64) (at int) {
	file := files.Number(path)
	isExtent := filepath.Ext(path) == ".ext"
	limit := min(len(window), searchWindowBytes)
	if bytes.Count(window, []byte{0}) == len(window) {
		return limit
	}

	for at < limit {
		offset := base + int64(at)
		step := 1
		switch p := parseStoredPack(window[at:]); {
		case isExtent:
			if p != nil {
				block := uint32(offset / extent.BlockBytes)
				p.extent = extent.Location{File: file, Block: block, Bytes: uint32(p.bytes)}
				step = d.addUnindexedPack(*p)
			}
			step += -step & (extent.BlockBytes - 1) // Round up, because every extent starts at a block.
		case p != nil:
			p.value = files.ValueLocation{File: file, Offset: offset, Bytes: p.bytes}
			step = d.addUnindexedPack(*p)
		case window[at] == 'C':
			d.addCheckpointChunk(window[at:], file, offset)
		}
		at += step
	}
	return at
}

// parseStoredPack returns the pack whose intact header is at the start of b, or nil.
func parseStoredPack(b []byte) *packRef {
	// The value log is searched at every byte, so reject most positions without a checksum. b[0] is
	// the highest byte of the header's length, which is zero even for a full pack.
	if len(b) < sealBytes+packKeyBytes || b[sealBytes] != 'L' || b[0] != 0 {
		return nil
	}

	p := parsePackKey(b[sealBytes:][:packKeyBytes])
	p.bytes = p.headerBytes()
	table, err := p.decodeHeader(b[:min(p.bytes, len(b))])
	if err != nil || p.bytes > len(b) {
		return nil
	}

	for i := p.from; i < p.to; i++ {
		p.bytes += table.dataBytes(i)
	}
	if p.bytes > p.headerBytes()+storage.MaxEntryBytes {
		return nil
	}
	return &p
}

// addUnindexedPack adds a pack unless the index has it or shows its deletion. It returns the pack's size.
func (d *DamagedStore) addUnindexedPack(p packRef) int {
	_, indexed := d.index[string(p.key())]
	if _, removed := slices.BinarySearch(d.Removed, p.replica); !indexed && !removed {
		r := d.replica(p.replica)
		r.packs = append(r.packs, foundPack{packRef: p})
	}
	return p.bytes
}

// addCheckpointChunk indexes the chunk at the start of b, if b starts with a versioned 'C' key and an
// intact value, and the index may have lost that version.
func (d *DamagedStore) addCheckpointChunk(b []byte, file uint32, offset int64) {
	valueAt := len(chunkKey(0, 0)) + versionBytes
	if len(b) < valueAt+sealBytes {
		return
	}

	key, version := y.ParseKey(b[:valueAt]), y.ParseTs(b[:valueAt])
	n := sealBytes + int64(binary.BigEndian.Uint32(b[valueAt:]))
	plausibleSize := valueThreshold <= n && n <= int64(len(b)-valueAt)
	if version > d.Version || !plausibleSize {
		return
	}
	mayBeLost := version <= d.lostUpTo || d.mayLackKey(key)
	if !mayBeLost {
		return
	}

	if _, err := unsealValue(b[valueAt:][:n]); err == nil {
		at := files.ValueLocation{File: file, Offset: offset + int64(valueAt), Bytes: int(n)}
		d.addItem(key, indexItem{version: version, at: at})
	}
}
