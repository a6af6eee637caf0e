package wal

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// The body of a record is a write: its version, 1; the length and the JSON of the node's record, 0
// if it does not change; how many appends there are; and of each
//
//	the generation, and the state's other numbers in the order of words,
//	the number of entries, and of each of them type, term, length, data,
//	the length of the members in a checkpoint, 0 for none, the members, index, term, length, data
//
// All numbers are unsigned varints. Entries end at the state's last one, so that none says where it
// stands.
const bodyVersion = 1

var errBody = errors.New("the body of a record in the commit log cannot be read")

// write is what one record holds.
type write struct {
	node    *storage.Node
	appends []storage.Append
}

func (w *write) encode(b []byte) ([]byte, error) {
	var node []byte
	if w.node != nil {
		var err error
		if node, err = json.Marshal(w.node); err != nil {
			return nil, err
		}
	}
	b = append(b, bodyVersion)
	b = appendBytes(b, node)
	b = binary.AppendUvarint(b, uint64(len(w.appends)))
	for i := range w.appends {
		var err error
		if b, err = encodeAppend(b, &w.appends[i]); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func appendBytes(b, data []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(data))), data...)
}

// words are the numbers of a state but for its generation.
func words(s *storage.State) [13]*uint64 {
	return [13]*uint64{
		(*uint64)(&s.RaftGroup), (*uint64)(&s.Replica), &s.Term, &s.Vote, &s.Commit,
		&s.Start.Index, &s.Start.Term, &s.Last.Index, &s.Last.Term,
		&s.Next.Start.Index, &s.Next.Start.Term, &s.Next.Last.Index, &s.Next.Last.Term,
	}
}

func encodeAppend(b []byte, a *storage.Append) ([]byte, error) {
	b = binary.AppendUvarint(b, uint64(a.State.Generation))
	for _, n := range words(&a.State) {
		b = binary.AppendUvarint(b, *n)
	}
	b = binary.AppendUvarint(b, uint64(len(a.Entries)))
	for _, e := range a.Entries {
		b = append(b, byte(e.GetType()))
		b = binary.AppendUvarint(b, e.GetTerm())
		b = appendBytes(b, e.Data)
	}
	c := a.Checkpoint
	if c == nil {
		return binary.AppendUvarint(b, 0), nil
	}
	conf, err := json.Marshal(c.Conf)
	if err != nil {
		return nil, fmt.Errorf("the members in a checkpoint: %w", err)
	}
	b = appendBytes(b, conf)
	b = binary.AppendUvarint(b, c.Index)
	b = binary.AppendUvarint(b, c.Term)
	return appendBytes(b, c.Machine), nil
}

// reader takes numbers and bytes off a body. After the first failure all are zero.
type reader struct {
	b   []byte
	bad bool
}

func (r *reader) number() uint64 {
	n, used := binary.Uvarint(r.b)
	if used <= 0 {
		r.b, r.bad = nil, true
		return 0
	}
	r.b = r.b[used:]
	return n
}

// bytes aliases the body; nil if there are none.
func (r *reader) bytes() []byte {
	n := r.number()
	if n > uint64(len(r.b)) {
		r.b, r.bad = nil, true
	}
	if n == 0 || r.bad {
		return nil
	}
	data := r.b[:n:n]
	r.b = r.b[n:]
	return data
}

// count returns how many things follow, each of one byte at least.
func (r *reader) count() int {
	n := r.number()
	if n > uint64(len(r.b)) {
		r.b, r.bad = nil, true
		return 0
	}
	return int(n)
}

// decode reads a body; what it returns aliases it.
func decode(body []byte) (w write, err error) {
	if len(body) == 0 || body[0] != bodyVersion {
		return w, fmt.Errorf("%w: it is of another version", errBody)
	}
	r := &reader{b: body[1:]}
	if node := r.bytes(); node != nil {
		w.node = &storage.Node{}
		if err := json.Unmarshal(node, w.node); err != nil {
			return w, fmt.Errorf("%w: the node's record: %v", errBody, err)
		}
	}
	w.appends = make([]storage.Append, r.count())
	for i := range w.appends {
		if err := r.append(&w.appends[i]); err != nil {
			return w, err
		}
	}
	if r.bad || len(r.b) > 0 {
		return w, errBody
	}
	return w, nil
}

func (r *reader) append(a *storage.Append) error {
	a.State.Generation = uint32(r.number())
	for _, n := range words(&a.State) {
		*n = r.number()
	}
	if n := r.count(); n > 0 {
		a.Entries = r.entries(n, a.State.Last.Index)
	}
	conf := r.bytes()
	if conf == nil {
		return nil
	}
	c := &storage.Checkpoint{Conf: &raftpb.ConfState{}}
	if err := json.Unmarshal(conf, c.Conf); err != nil {
		return fmt.Errorf("%w: the members in a checkpoint: %v", errBody, err)
	}
	c.Index, c.Term = r.number(), r.number()
	c.Machine = r.bytes()
	a.Checkpoint = c
	return nil
}

// entries reads n entries, the last of which stands at an index.
func (r *reader) entries(n int, last uint64) []*raftpb.Entry {
	all := make([]*raftpb.Entry, n)
	for i := range all {
		if len(r.b) == 0 {
			r.bad = true
			return nil
		}
		kind := raftpb.EntryType(r.b[0])
		r.b = r.b[1:]
		all[i] = &raftpb.Entry{Type: &kind, Index: new(last - uint64(n-1-i)), Term: new(r.number()), Data: r.bytes()}
	}
	return all
}
