package history

import (
	"fmt"
	"sync"
	"time"
)

// Partition identifies a topic partition.
type Partition struct {
	Topic string
	Index int32
}

// String formats the partition as "topic/index".
func (p Partition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Index) }

// Outcome is the result of a send as observed by the producer.
type Outcome int

// Outcomes of sending a record.
const (
	Unknown  Outcome = iota // missing or ambiguous response; the record may be in the log
	Acked                   // acknowledged, with an offset
	Rejected                // permanent error; the record must not be in the log
)

// String implements fmt.Stringer.
func (o Outcome) String() string { return [...]string{"unknown", "acked", "rejected"}[o] }

// Send is a produce attempt for one record. Value is unique within the history.
type Send struct {
	Producer   string
	Idempotent bool
	Partition  Partition
	Value      string
	Node       int32 // explicit target node, or 0
	Outcome    Outcome
	Offset     int64 // if Acked
	Invoked    time.Time
	Returned   time.Time // zero if the send never completed
}

// ConsumedRecord is a record that a consumer received.
type ConsumedRecord struct {
	Partition Partition
	Offset    int64
	Value     string
	Epoch     int32 // leader epoch of the append, if known
}

// OffsetObservation is a high watermark or committed offset returned by a broker.
type OffsetObservation struct {
	Offset   int64
	Epoch    int32 // epoch of the responding leader, or 0
	Invoked  time.Time
	Returned time.Time
}

// GroupPartition identifies a group's committed offset for a partition.
type GroupPartition struct {
	Group     string
	Partition Partition
}

// QuorumLoss is an interval in which a node could not reach a quorum for any partition. Node 0
// means all nodes.
type QuorumLoss struct {
	Node     int32
	From, To time.Time
}

// History contains the recorded client operations.
type History struct {
	Sends      []Send // in send order for each producer
	Consumed   []ConsumedRecord
	Watermarks map[Partition][]OffsetObservation // reported by partition leaders
	// Commits contains acknowledged offset commits. The client must commit monotonically.
	Commits      map[GroupPartition][]OffsetObservation
	Reads        map[GroupPartition][]OffsetObservation // committed offsets that were read
	QuorumLosses []QuorumLoss
}

// Recorder collects a History. It is safe for concurrent use.
type Recorder struct {
	mu struct {
		sync.Mutex
		h History
	}
}

// NewRecorder returns an empty Recorder.
func NewRecorder() *Recorder {
	r := &Recorder{}
	r.mu.h = History{
		Watermarks: map[Partition][]OffsetObservation{},
		Commits:    map[GroupPartition][]OffsetObservation{},
		Reads:      map[GroupPartition][]OffsetObservation{},
	}
	return r
}

// Invoke records the start of a send and returns its index for Return.
func (r *Recorder) Invoke(producer string, idempotent bool, p Partition, value string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.h.Sends = append(r.mu.h.Sends, Send{
		Producer:   producer,
		Idempotent: idempotent,
		Partition:  p,
		Value:      value,
		Invoked:    time.Now(),
	})
	return len(r.mu.h.Sends) - 1
}

// InvokeAt is like Invoke for a send to a specific node, which need not be the leader.
func (r *Recorder) InvokeAt(node int32, producer string, p Partition, value string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.h.Sends = append(r.mu.h.Sends, Send{
		Producer: producer, Partition: p, Value: value, Node: node, Invoked: time.Now(),
	})
	return len(r.mu.h.Sends) - 1
}

// RecordQuorumLoss records an interval without quorum.
func (r *Recorder) RecordQuorumLoss(c QuorumLoss) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.h.QuorumLosses = append(r.mu.h.QuorumLosses, c)
}

// Return records the outcome of a send.
func (r *Recorder) Return(send int, o Outcome, offset int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.mu.h.Sends[send]
	s.Outcome = o
	s.Offset = offset
	s.Returned = time.Now()
}

// RecordConsumed records that a consumer received a record.
func (r *Recorder) RecordConsumed(p Partition, offset int64, value string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.h.Consumed = append(r.mu.h.Consumed, ConsumedRecord{Partition: p, Offset: offset, Value: value})
}

// RecordWatermark records a leader's high watermark, from a request that started at invoked.
func (r *Recorder) RecordWatermark(p Partition, offset int64, epoch int32, invoked time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	observed := OffsetObservation{Offset: offset, Epoch: epoch, Invoked: invoked, Returned: time.Now()}
	r.mu.h.Watermarks[p] = append(r.mu.h.Watermarks[p], observed)
}

// RecordCommit records an acknowledged offset commit.
func (r *Recorder) RecordCommit(c GroupPartition, offset int64, invoked time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	observed := OffsetObservation{Offset: offset, Invoked: invoked, Returned: time.Now()}
	r.mu.h.Commits[c] = append(r.mu.h.Commits[c], observed)
}

// RecordOffsetFetch records a fetched committed offset, or -1 if the group has no offset.
func (r *Recorder) RecordOffsetFetch(c GroupPartition, offset int64, invoked time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	observed := OffsetObservation{Offset: offset, Invoked: invoked, Returned: time.Now()}
	r.mu.h.Reads[c] = append(r.mu.h.Reads[c], observed)
}

// History returns a snapshot that later calls to Return do not modify.
func (r *Recorder) History() History {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.mu.h
	h.Sends = append([]Send(nil), h.Sends...)
	return h
}

// Acked returns the number of acknowledged records.
func (h History) Acked() (n int) {
	for _, s := range h.Sends {
		if s.Outcome == Acked {
			n++
		}
	}
	return n
}
