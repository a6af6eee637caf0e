package badger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/ristretto/v2/z"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// This file supports the growth benchmark. A node does not use it.

// SyntheticEntryBytes is the data size of each entry in a SyntheticHistory.
const SyntheticEntryBytes = 1 << 10

const (
	syntheticPackEntries = storage.MaxPackBytes / SyntheticEntryBytes
	// syntheticValueBytes is the size of a full pack with Badger's 7-byte header, key and checksum.
	syntheticValueBytes = 7 + packKeyBytes + versionBytes + crc32.Size +
		sealBytes + packKeyBytes + syntheticPackEntries*(entryHeaderBytes+SyntheticEntryBytes)
	firstSyntheticFile = 2 // the first file has the real entries
)

// SyntheticHistory describes logs that have grown at equal rates and are fully merged. Their index is
// real, but the packs are holes in the value log, and reading them returns storage.ErrCorrupt. Only
// the last storage.TailEntries of each log exist.
type SyntheticHistory struct {
	Logs  int   // replicas 1 to Logs, which must fit in one Write
	Bytes int64 // rounded down to whole packs
}

// ValueLogBytes returns the default Options.ValueLogBytes for a file system that the history fills.
func (h SyntheticHistory) ValueLogBytes() int64 { return valueLogBytesFor(h.Bytes) }

func (h SyntheticHistory) packsPerLog() int64 { return h.Bytes / storage.MaxPackBytes / int64(h.Logs) }

func (h SyntheticHistory) packsPerFile() int64 { return h.ValueLogBytes()/syntheticValueBytes + 1 }

// Create writes the store to dir, which must not exist.
func (h SyntheticHistory) Create(dir string) error {
	if err := os.Mkdir(dir, 0o750); err != nil {
		return fmt.Errorf("storage/badger: create a synthetic store: %w", err)
	}

	s, err := Open(Options{Dir: dir, Fatal: func(error) {}}) // after a fatal error, Close fails too
	if err != nil {
		return err
	}
	if err := errors.Join(h.writeIndex(s.db), h.writeTails(s), s.Close()); err != nil {
		return err
	}

	// The last file is empty, because Open reads it.
	for file, remaining := uint32(firstSyntheticFile), h.packsPerLog()*int64(h.Logs); ; file++ {
		path := files.ValueLogPath(dir, file)
		packs := min(remaining, h.packsPerFile())
		err := errors.Join(os.WriteFile(path, make([]byte, logHeaderBytes), 0o600),
			os.Truncate(path, logHeaderBytes+packs*syntheticValueBytes))
		if err != nil || packs == 0 {
			return err
		}
		remaining -= packs
	}
}

// writeIndex builds the tables directly, because a transaction cannot contain a value pointer.
func (h SyntheticHistory) writeIndex(db *badger.DB) error {
	const bitValuePointer = 1 << 1
	order := binary.NativeEndian
	w := db.NewStreamWriter()
	defer w.Cancel()
	if err := w.Prepare(); err != nil {
		return err
	}

	for log := range int64(h.Logs) {
		buf := z.NewBuffer(1<<10, "synthetic index")
		for i := range h.packsPerLog() {
			p := packRef{replica: storage.ReplicaID(log + 1)}
			p.from = uint64(i*syntheticPackEntries + 1)
			p.to = p.from + syntheticPackEntries

			// The logs have grown at equal rates, so their packs alternate in the value log.
			position := i*int64(h.Logs) + log
			file := firstSyntheticFile + position/h.packsPerFile()
			offset := logHeaderBytes + position%h.packsPerFile()*syntheticValueBytes

			pointer := order.AppendUint32(nil, uint32(file))
			pointer = order.AppendUint32(pointer, syntheticValueBytes)
			pointer = order.AppendUint32(pointer, uint32(offset))
			badger.KVToBuffer(&pb.KV{Key: p.key(), Value: pointer, Meta: []byte{bitValuePointer}, Version: 1}, buf)
		}

		if err := errors.Join(w.Write(buf), buf.Release()); err != nil {
			return err
		}
	}
	return w.Flush()
}

// writeTails appends the entries that Open reads, which also stores the replica records.
func (h SyntheticHistory) writeTails(s *Store) error {
	last := storage.Position{Index: uint64(h.packsPerLog() * syntheticPackEntries), Term: 1}
	tail := make([]*raftpb.Entry, storage.TailEntries)
	data := make([]byte, SyntheticEntryBytes)
	for i := range tail {
		tail[i] = &raftpb.Entry{Index: new(last.Index + uint64(i) + 1), Term: &last.Term, Data: data}
	}

	appends := make([]storage.Append, h.Logs)
	s.mu.Lock()
	for i := range appends {
		r := storage.ReplicaID(i + 1)
		state := storage.State{RaftGroup: storage.RaftGroupID(r), Replica: r, Term: last.Term, Last: last}
		record := replicaRecord{ReplicaStatus: storage.ReplicaStatus{State: state, Known: true}}
		record.addSpan(record.logRange(0))
		s.records[r] = record
		state.Last.Index += storage.TailEntries
		appends[i] = storage.Append{State: state, Entries: tail}
	}
	s.mu.Unlock()

	return s.Write(appends)
}

// ForEachPack calls f with the size of the entry data in each indexed pack. f must not block.
func (s *Store) ForEachPack(f func(dataBytes int64)) error {
	if err := s.acquireDB(); err != nil {
		return err
	}
	defer s.releaseDB()

	return s.view(s.DurableVersion(), func(txn *badger.Txn) error {
		return scanKeys(txn, []byte{'L'}, nil, func(item *badger.Item) bool {
			if p, err := decodePackRef(item); err == nil { // the index scan reports invalid packs
				f(int64(p.dataBytes(p.indexRange)))
			}
			return true
		})
	})
}
