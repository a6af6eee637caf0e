package partition

import (
	"bytes"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// batchSpec describes a test batch.
type batchSpec struct {
	producer int64 // -1 for none
	epoch    int16
	seq      int32
	records  int   // 1 if 0
	time     int64 // timestamp of every record
	value    string
	padding  int
	// transactional marks a transactional batch. A non-nil marker produces a control batch instead.
	transactional bool
	marker        *batch.Marker
}

func (s batchSpec) batch() batch.Batch {
	if s.marker != nil {
		return s.marker.Batch(s.time)
	}
	records := make([]batch.Record, max(s.records, 1))
	for i := range records {
		records[i] = batch.Record{Timestamp: s.time, Value: append([]byte(s.value), make([]byte, s.padding)...)}
	}
	b := batch.Build(records)
	if s.producer >= 0 {
		binary.BigEndian.PutUint64(b[43:], uint64(s.producer))
		binary.BigEndian.PutUint16(b[51:], uint16(s.epoch))
		binary.BigEndian.PutUint32(b[53:], uint32(s.seq))
		b.SetTransaction(s.transactional, false)
	}
	return b
}

func plainBatch(value string) batchSpec { return batchSpec{producer: -1, value: value} }

// tester is the common subset of testing.T and rapid.T.
type tester interface {
	Helper()
	Fatal(...any)
	Fatalf(string, ...any)
}

// singleReplica drives a leader partition without Raft. Entries are appended on propose and applied
// on demand.
type singleReplica struct {
	t     tester
	p     *Partition
	term  uint64
	log   [][]byte // entry i has index i+1
	terms []uint64
}

func newSingleReplica(t tester, l Limits) *singleReplica {
	s := &singleReplica{t: t, p: New(l)}
	s.becomeLeader(1)
	return s
}

func (s *singleReplica) becomeLeader(term uint64) {
	s.term = term
	s.append(nil)
	s.p.BecomeLeader(term)
}

// append appends a copy, as raft does.
func (s *singleReplica) append(data []byte) {
	s.t.Helper()
	data = bytes.Clone(data)
	s.log = append(s.log, data)
	s.terms = append(s.terms, s.term)
	if err := s.p.Append(uint64(len(s.log)), s.term, data); err != nil {
		s.t.Fatal(err)
	}
}

// propose appends the staged entries and returns their count.
func (s *singleReplica) propose() (entries int) {
	s.t.Helper()
	staged := s.p.TakeStagedEntries()
	for _, data := range staged {
		s.append(data)
		s.p.Recycle(data)
	}
	return len(staged)
}

// apply applies everything appended.
func (s *singleReplica) apply() {
	s.t.Helper()
	for i := s.p.index + 1; i <= uint64(len(s.log)); i++ {
		if _, err := s.p.Apply(i, s.terms[i-1], s.log[i-1]); err != nil {
			s.t.Fatal(err)
		}
	}
}

// stage stages a batch and fails the test if it is rejected.
func (s *singleReplica) stage(b batchSpec) Staged {
	s.t.Helper()
	at, err := s.p.Stage(b.batch(), StageOptions{AppendTime: -1})
	if err != nil {
		s.t.Fatalf("stage batch %+v: %v", b, err)
	}
	return at
}

// commit stages, proposes and applies.
func (s *singleReplica) commit(b batchSpec) Staged {
	s.t.Helper()
	at := s.stage(b)
	s.propose()
	s.apply()
	return at
}

// phases are the points in an entry's life at which a leader's decisions must be the same. See
// advanceTo.
var phases = []string{"staged", "in the log", "committed", "restored"}

// isKafkaError reports whether err has the Kafka error code want. A nil want matches only success.
func isKafkaError(err *protocol.Error, want *kerr.Error) bool {
	if want == nil {
		return err == nil
	}
	return err != nil && err.Kafka == want
}

// restoredCopy restores a new partition from p's snapshot, and checks that its snapshot is equal.
func restoredCopy(t tester, p *Partition) *Partition {
	t.Helper()
	restored := New(Limits{})
	if err := restored.Restore(p.Snapshot()); err != nil {
		t.Fatalf("restore a snapshot: %v", err)
	}

	if got, want := restored.Snapshot(), p.Snapshot(); !bytes.Equal(got, want) {
		t.Fatalf("snapshot after a restore = %x, want %x", got, want)
	}
	return restored
}
