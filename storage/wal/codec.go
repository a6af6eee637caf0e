package wal

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// A record body encodes a writeBatch: bodyVersion, the overtaken sequence number, the
// length-prefixed JSON node record (empty if unchanged), the number of appends, and for each append:
//
//	the generation, then the other state fields in stateFields order
//	the number of staged packs, then entry count, epoch, file, block and size of each, last pack first
//	the entry count (0 if the entries are staged), then type, term, length and data of each entry
//	the length of the checkpoint's ConfState (0 if absent), ConfState, index, term, length, data
//
// Integers are unsigned varints. Entry indexes are implicit, because entries end at State.Last.
const bodyVersion = 2

var errInvalidRecord = errors.New("invalid WAL record body")

// writeBatch is the content of one WAL record.
type writeBatch struct {
	node    *storage.Node
	appends []storage.Append
	// staged is nil or has the packs of each append. The entries of an append with packs are placeholders.
	staged [][]badger.StagedPack
	// overtakes is the sequence number of an earlier direct write that was still in flight, or 0.
	overtakes uint64
}

// stagedPacks returns the packs of append i.
func (w *writeBatch) stagedPacks(i int) []badger.StagedPack {
	if w.staged == nil {
		return nil
	}
	return w.staged[i]
}

// estimateBytes returns a buffer size that is usually sufficient for encode.
func (w *writeBatch) estimateBytes() int {
	return 256 + 48*len(w.appends) + 8*w.entryCount() + int(w.dataBytes())
}

func (w *writeBatch) encode(b []byte) ([]byte, error) {
	var node []byte
	if w.node != nil {
		var err error
		if node, err = json.Marshal(w.node); err != nil {
			return nil, err
		}
	}

	b = append(b, bodyVersion)
	b = binary.AppendUvarint(b, w.overtakes)
	b = appendBytes(b, node)

	b = binary.AppendUvarint(b, uint64(len(w.appends)))
	for i := range w.appends {
		var err error
		if b, err = encodeAppend(b, &w.appends[i], w.stagedPacks(i)); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func appendBytes(b, data []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(data))), data...)
}

// stateFields returns pointers to the fields of s, except Generation, in encoding order.
func stateFields(s *storage.State) [13]*uint64 {
	return [13]*uint64{
		(*uint64)(&s.RaftGroup), (*uint64)(&s.Replica), &s.Term, &s.Vote, &s.Commit,
		&s.Start.Index, &s.Start.Term, &s.Last.Index, &s.Last.Term,
		&s.Next.Start.Index, &s.Next.Start.Term, &s.Next.Last.Index, &s.Next.Last.Term,
	}
}

// packFields returns pointers to the fields of p that follow its entry count, in encoding order.
func packFields(p *badger.StagedPack) [4]*uint32 {
	return [4]*uint32{&p.Epoch, &p.Location.File, &p.Location.Block, &p.Location.Bytes}
}

func encodeAppend(b []byte, a *storage.Append, staged []badger.StagedPack) ([]byte, error) {
	b = binary.AppendUvarint(b, uint64(a.State.Generation))
	for _, n := range stateFields(&a.State) {
		b = binary.AppendUvarint(b, *n)
	}

	b = binary.AppendUvarint(b, uint64(len(staged)))
	for _, p := range slices.Backward(staged) {
		b = binary.AppendUvarint(b, p.To-p.From)
		for _, n := range packFields(&p) {
			b = binary.AppendUvarint(b, uint64(*n))
		}
	}

	entries := a.Entries
	if len(staged) > 0 {
		entries = nil
	}
	b = binary.AppendUvarint(b, uint64(len(entries)))
	for _, e := range entries {
		b = append(b, byte(e.GetType()))
		b = binary.AppendUvarint(b, e.GetTerm())
		b = appendBytes(b, e.Data)
	}

	checkpoint := a.Checkpoint
	if checkpoint == nil {
		return binary.AppendUvarint(b, 0), nil
	}
	conf, err := json.Marshal(checkpoint.Conf)
	if err != nil {
		return nil, fmt.Errorf("encode checkpoint membership: %w", err)
	}
	b = appendBytes(b, conf)
	b = binary.AppendUvarint(b, checkpoint.Index)
	b = binary.AppendUvarint(b, checkpoint.Term)
	return appendBytes(b, checkpoint.Machine), nil
}

// decoder reads a record body. After the first failure, its methods return zero values.
type decoder struct {
	b      []byte
	failed bool
}

func (d *decoder) fail() {
	d.b = nil
	d.failed = true
}

func (d *decoder) readUvarint() uint64 {
	n, used := binary.Uvarint(d.b)
	if used <= 0 {
		d.fail()
		return 0
	}

	d.b = d.b[used:]
	return n
}

// readBytes returns a length-prefixed slice that aliases the body, or nil if it is empty.
func (d *decoder) readBytes() []byte {
	n := d.readUvarint()
	if n > uint64(len(d.b)) {
		d.fail()
	}
	if n == 0 || d.failed {
		return nil
	}

	data := d.b[:n:n]
	d.b = d.b[n:]
	return data
}

// readCount reads an element count and checks that at least one byte remains per element.
func (d *decoder) readCount() int {
	n := d.readUvarint()
	if n > uint64(len(d.b)) {
		d.fail()
		return 0
	}
	return int(n)
}

// decodeBatch decodes a record body. The result aliases body.
func decodeBatch(body []byte) (w writeBatch, err error) {
	if len(body) == 0 || body[0] != bodyVersion {
		return w, fmt.Errorf("%w: unsupported version", errInvalidRecord)
	}

	d := &decoder{b: body[1:]}
	w.overtakes = d.readUvarint()
	if node := d.readBytes(); node != nil {
		w.node = &storage.Node{}
		if err := json.Unmarshal(node, w.node); err != nil {
			return w, fmt.Errorf("%w: decode node record: %v", errInvalidRecord, err)
		}
	}

	w.appends = make([]storage.Append, d.readCount())
	for i := range w.appends {
		if err := d.readAppend(&w, i); err != nil {
			return w, err
		}
	}

	if d.failed || len(d.b) > 0 {
		return w, errInvalidRecord
	}
	return w, nil
}

func (d *decoder) readAppend(w *writeBatch, i int) error {
	a := &w.appends[i]
	a.State.Generation = uint32(d.readUvarint())
	for _, n := range stateFields(&a.State) {
		*n = d.readUvarint()
	}

	if packs := d.readStagedPacks(a.State); len(packs) > 0 {
		if w.staged == nil {
			w.staged = make([][]badger.StagedPack, len(w.appends))
		}
		w.staged[i] = packs
		a.Entries = badger.Placeholders(packs, a.State.Last.Term)
	}
	if n := d.readCount(); n > 0 {
		a.Entries = d.readEntries(n, a.State.Last.Index)
	}

	conf := d.readBytes()
	if conf == nil {
		return nil
	}
	checkpoint := &storage.Checkpoint{Conf: &raftpb.ConfState{}}
	if err := json.Unmarshal(conf, checkpoint.Conf); err != nil {
		return fmt.Errorf("%w: decode checkpoint membership: %v", errInvalidRecord, err)
	}

	checkpoint.Index = d.readUvarint()
	checkpoint.Term = d.readUvarint()
	checkpoint.Machine = d.readBytes()
	a.Checkpoint = checkpoint
	return nil
}

// readStagedPacks reads consecutive packs that end at s.Last.
func (d *decoder) readStagedPacks(s storage.State) []badger.StagedPack {
	packs := make([]badger.StagedPack, d.readCount())
	to := s.Last.Index + 1
	for i := range slices.Backward(packs) {
		count := d.readUvarint()
		if count == 0 || count > min(storage.MaxPackEntries, to) {
			d.fail()
			return nil
		}

		packs[i] = badger.StagedPack{Replica: s.Replica, Generation: s.Generation, From: to - count, To: to}
		for _, n := range packFields(&packs[i]) {
			*n = uint32(d.readUvarint())
		}
		to -= count
	}
	return packs
}

// readEntries reads n consecutive entries that end at index last.
func (d *decoder) readEntries(n int, last uint64) []*raftpb.Entry {
	// One allocation holds the entries and the targets of their pointer fields.
	decoded := make([]struct {
		entry       raftpb.Entry
		kind        raftpb.EntryType
		index, term uint64
	}, n)
	all := make([]*raftpb.Entry, n)
	for i := range all {
		if len(d.b) == 0 {
			d.failed = true
			return nil
		}

		v := &decoded[i]
		v.kind = raftpb.EntryType(d.b[0])
		d.b = d.b[1:]
		v.index = last - uint64(n-1-i)
		v.term = d.readUvarint()

		v.entry.Type = &v.kind
		v.entry.Index = &v.index
		v.entry.Term = &v.term
		v.entry.Data = d.readBytes()
		all[i] = &v.entry
	}
	return all
}
