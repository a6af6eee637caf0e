package badger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/badger/internal/manifest"
)

// checkFiles validates the store's files before Badger opens them, because Badger panics on some
// corruption and silently discards data on other corruption. It repairs flipped bits in tables, and
// parts that contain no Troupe data. An error that wraps storage.ErrCorrupt means that the store is
// unreadable. A locked directory is skipped, and Badger reports the conflict.
func (o *Options) checkFiles(log *failStopLogger, closedCleanly bool) (repairs []string, err error) {
	unlock, err := files.Lock(o.Dir, false)
	if err != nil {
		return nil, nil
	}
	defer unlock()

	if err := o.prefetchValueLogHeaders(); err != nil {
		return nil, err
	}
	if repairs, err = repairBadgerMetadata(o.Dir); err != nil {
		return nil, err
	}
	if !o.readOnly {
		if err := errors.Join(o.resetDiscardFile(log), o.protectNewestValueLog(closedCleanly)); err != nil {
			return nil, err
		}
	}

	tables, err := o.recoverManifest(log, func(ids []uint64) error {
		_, corrected, err := o.checkOrCorrectTables(ids)
		repairs = append(repairs, corrected...)
		return err
	})
	if err != nil {
		return nil, err
	}

	flushed, corrected, err := o.checkOrCorrectTables(tables)
	if err != nil {
		return nil, err
	}
	return append(repairs, corrected...), checkMemTables(o.Dir, flushed)
}

// checkOrCorrectTables is like checkTables, but corrects single-bit errors, which would otherwise
// cost the whole store. It describes each repair.
func (o *Options) checkOrCorrectTables(ids []uint64) (newest uint64, repairs []string, err error) {
	newest, err = checkTables(o.Dir, ids, o.progress)
	if !errors.Is(err, storage.ErrCorrupt) {
		return newest, nil, err
	}

	repairs, writeErr := correctTables(o.Dir, ids)
	if writeErr != nil {
		return 0, nil, errors.Join(err, writeErr)
	}
	newest, err = checkTables(o.Dir, ids, o.progress)
	return newest, repairs, err
}

// prefetchValueLogHeaders starts reading the first page of each value log file. The checks and Badger
// would otherwise wait for thousands of consecutive reads, each with readahead.
func (o *Options) prefetchValueLogHeaders() error {
	paths, err := files.List(o.Dir, "*.vlog")
	if err != nil {
		return err
	}

	o.progress.startStep("reading the value log headers", int64(len(paths)))
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		files.PrefetchRange(f, 0, logHeaderBytes)
		_ = f.Close() // read-only
		o.progress.advance(1)
	}
	return nil
}

// recoverManifest validates the manifest, resolves an interrupted last change and returns the table
// IDs. It calls check before it reads any table.
func (o *Options) recoverManifest(log *failStopLogger, check func(ids []uint64) error) (tables []uint64, err error) {
	tables, err = checkManifest(o.Dir, o.badgerOptions(log))
	if errors.Is(err, storage.ErrCorrupt) {
		if err := truncateTornManifest(o.Dir); err != nil {
			return nil, err
		}
		tables, err = checkManifest(o.Dir, o.badgerOptions(log))
	}
	if err != nil {
		return nil, err
	}

	reverted, err := manifest.Recover(o.Dir, check)
	if err != nil || !reverted {
		return tables, err
	}
	o.Logger.Warn("rolled back incomplete Badger compaction after unclean shutdown", "dir", o.Dir)
	return checkManifest(o.Dir, o.badgerOptions(log))
}

// truncateTornManifest removes a torn last record from the manifest. Badger normally does so itself,
// but reports corruption if the record is longer than the file, as it can be after a rewrite.
func truncateTornManifest(dir string) error {
	path := filepath.Join(dir, badger.ManifestFilename)
	content, err := readFile(path)
	if errors.Is(err, errTransient) {
		return err
	}

	offset, found := manifest.FindTornRecord(content)
	if err == nil && found && !containsCompleteRecord(content[offset:]) {
		return os.Truncate(path, int64(offset))
	}
	return nil // checkManifest reports any other fault
}

// corruptFileErrorf returns the ErrCorrupt error for a file whose corruption makes the store
// unreadable.
func corruptFileErrorf(file, format string, args ...any) error {
	return fmt.Errorf("%w: %s is corrupt (%w); the store is unreadable",
		storage.ErrCorrupt, file, fmt.Errorf(format, args...))
}

// fileReadError classifies a file read failure as transient or as corruption.
func fileReadError(path string, err error) error {
	err = classifyReadError(err)
	if errors.Is(err, errTransient) {
		return err
	}
	return corruptFileErrorf(filepath.Base(path), "%w", err)
}

// checkManifest validates the manifest and returns its table IDs. Badger would treat a record with
// a corrupt length as a torn write and delete all tables listed from there on.
func checkManifest(dir string, o badger.Options) (tables []uint64, err error) {
	path := filepath.Join(dir, badger.ManifestFilename)
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		// Only a new store may lack a manifest. Badger would create an empty one, and delete all
		// tables as unreferenced.
		tables, err := files.List(dir, "*.sst")
		logs, logsErr := files.List(dir, "*.vlog")
		if err := errors.Join(err, logsErr); err != nil {
			return nil, err
		}
		if len(tables)+len(logs) > 0 || files.Newest(filepath.Join(dir, extentDirName), "*") != "" {
			return nil, corruptFileErrorf(badger.ManifestFilename, "file is missing")
		}
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()

	m, end, err := replayManifest(f, o)
	if err != nil {
		return nil, fileReadError(path, err)
	}

	tail := make([]byte, 0, 1<<10)
	if _, err = f.Seek(end, io.SeekStart); err == nil {
		tail, err = io.ReadAll(f)
	}
	if err != nil {
		return nil, fileReadError(path, err)
	}

	if containsCompleteRecord(tail) {
		return nil, corruptFileErrorf(badger.ManifestFilename, "record at byte %d has an invalid length", end)
	}
	return slices.Sorted(maps.Keys(m.Tables)), nil
}

// replayManifest is like badger.ReplayManifestFile, which reports a failed read of the header as an
// invalid header. After any error it therefore checks that the file is readable, and tries again.
func replayManifest(f *os.File, o badger.Options) (m badger.Manifest, end int64, err error) {
	if m, end, err = badger.ReplayManifestFile(f, 0, o); err == nil {
		return m, end, nil
	}
	_, readErr := os.ReadFile(f.Name())
	_, seekErr := f.Seek(0, io.SeekStart)
	if err := errors.Join(readErr, seekErr); err != nil {
		return m, 0, err
	}
	return badger.ReplayManifestFile(f, 0, o)
}

// containsCompleteRecord reports whether the manifest tail that Badger would truncate starts with a
// complete record whose length is corrupt. Unlike that of a torn record, its checksum matches a
// prefix of the remaining bytes.
func containsCompleteRecord(tail []byte) bool {
	if len(tail) < 8 {
		return false
	}

	sum, want := uint32(0), binary.BigEndian.Uint32(tail[4:])
	if sum == want {
		return true // an empty record, such as the first in a new manifest
	}
	for i := range tail[8:] {
		sum = crc32.Update(sum, castagnoli, tail[8+i:9+i])
		if sum == want {
			return true
		}
	}
	return false
}

// checkMemTables checks for missing transactions between the tables and successive memtable logs,
// because Badger stops reading a log at the first error. flushed is the highest version in the
// tables. Truncation of the last log is detected by the floor instead.
//
// One gap is allowed: after detecting lost writes, the store records the loss in the first
// transaction of a new memtable (see writeLost) and skips the lost versions. This is accepted only
// in the first log.
func checkMemTables(dir string, flushed uint64) error {
	logs, err := files.List(dir, "*.mem")
	if err != nil {
		return err
	}

	last := flushed
	for i, f := range logs {
		data, err := os.ReadFile(f)
		if err != nil {
			return fileReadError(f, err)
		}

		info := scanMemtableLog(data)
		if info.from == 0 {
			continue
		}
		recordsLoss := info.lost && i == 0
		if info.prevVersion > last && !recordsLoss {
			return corruptFileErrorf(filepath.Base(f), "preceding transactions %d to %d are missing",
				last+1, info.prevVersion)
		}
		last = max(last, info.to)
	}
	return nil
}

// Badger's log entry format.
const (
	logHeaderBytes = 20      // before the first entry
	bitTxn         = 1 << 6  // meta flag: the entry is part of a transaction
	bitFinTxn      = 1 << 7  // meta flag: the entry is a transaction's commit marker
	maxKeyBytes    = 1 << 16 // Badger's limit
)

// memtableLogInfo summarizes the part of a memtable log that Badger can replay.
type memtableLogInfo struct {
	from, to    uint64 // first and last version; 0 if the log is empty
	prevVersion uint64 // version that precedes from
	end         int    // byte offset after the last transaction
	lost        bool   // the first transaction records lost writes

	lastValue compat.ValuePointer // zero if no entry refers to the value log
}

func scanMemtableLog(data []byte) (info memtableLogInfo) {
	if len(data) < logHeaderBytes {
		return info
	}

	r := bytes.NewReader(data[logHeaderBytes:])
	openTxn := uint64(0)
	for {
		meta, key, value, ok := readLogEntry(r, data)
		if p, isPointer := compat.DecodeValuePointer(meta, value); isPointer {
			info.lastValue = p
		}
		switch {
		case !ok:
			return info
		case meta&bitTxn != 0:
			version := y.ParseTs(key)
			if openTxn != 0 && openTxn != version {
				return info
			}

			inFirstTxn := info.from == 0
			if inFirstTxn && openTxn == 0 {
				info.prevVersion = version - 1
			}
			openTxn = version
			if inFirstTxn && bytes.Equal(y.ParseKey(key), versionKey) {
				info.prevVersion = decodePrevVersion(value, version)
			}
			if inFirstTxn && bytes.Equal(y.ParseKey(key), lostKey) {
				info.lost = true
			}
		case meta&bitFinTxn != 0 && openTxn != 0:
			if info.from == 0 {
				info.from = openTxn
			}
			info.to = max(info.to, openTxn)
			openTxn = 0
			info.end = len(data) - r.Len()
		case openTxn != 0:
			return info
		}
	}
}

// readLogEntry reads the next entry. ok is false if it is missing, truncated or corrupt.
func readLogEntry(r *bytes.Reader, data []byte) (meta byte, key, value []byte, ok bool) {
	at := len(data) - r.Len()
	meta, metaErr := r.ReadByte()
	_, userMetaErr := r.ReadByte()
	keyLen, keyErr := binary.ReadUvarint(r)
	valueLen, valueErr := binary.ReadUvarint(r)
	_, expiryErr := binary.ReadUvarint(r)
	if errors.Join(metaErr, userMetaErr, keyErr, valueErr, expiryErr) != nil {
		return 0, nil, nil, false
	}

	// valueLen is also checked alone, because a corrupt length could overflow the sum.
	remaining := uint64(r.Len())
	validKey := keyLen > 0 && keyLen <= maxKeyBytes
	if !validKey || valueLen > remaining || keyLen+valueLen+crc32.Size > remaining {
		return 0, nil, nil, false
	}

	keyAt := len(data) - r.Len()
	valueAt := keyAt + int(keyLen)
	end := valueAt + int(valueLen)
	if crc32.Checksum(data[at:end], castagnoli) != binary.BigEndian.Uint32(data[end:]) {
		return 0, nil, nil, false
	}

	_, err := r.Seek(int64(keyLen+valueLen+crc32.Size), io.SeekCurrent)
	return meta, data[keyAt:valueAt], data[valueAt:end], err == nil
}
