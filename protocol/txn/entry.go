package txn

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// States of a transactional id, by Kafka's names.
const (
	empty          = kmsg.TransactionStateEmpty // it never had a transaction by this producer
	ongoing        = kmsg.TransactionStateOngoing
	prepareCommit  = kmsg.TransactionStatePrepareCommit
	prepareAbort   = kmsg.TransactionStatePrepareAbort
	completeCommit = kmsg.TransactionStateCompleteCommit
	completeAbort  = kmsg.TransactionStateCompleteAbort
)

// None stands for a producer id or an epoch that is not there.
const None = -1

// entry is what the log says of a transactional id. The topics of one are never changed: whoever
// adds to them makes others.
type entry struct {
	state     kmsg.TransactionState
	version   int16 // of transactions, by which the newest one stands: 0 (as 1) or 2
	epoch     int16
	last      int16 // the epoch before, if the same producer was given this one after it; else None
	timeout   int32 // ms
	producer  int64
	previous  int64 // the producer id before, whose epochs were used up; else None
	next      int64 // the producer id from the end of this transaction on; else None
	updated   int64 // ms since the epoch, as started
	started   int64 // None before the first transaction
	topics    []Topic
	raftGroup uint64 // the newest of the topics, as Addition.Shard; 0 without a transaction
	unused    bool   // it never had a transaction
}

// Topic are partitions of one topic, in order.
type Topic struct {
	Name       string  `json:"Name"`
	Partitions []int32 `json:"Partitions"`
}

// Versions of Kafka's records in __transaction_state.
const (
	keyVersion   = 0
	valueVersion = 1 // has tags
)

// lastEpochTag is a tag of our own: without it a producer whose answer was lost would be fenced
// when the coordinator moved, as it is in Kafka. Others pass it over.
const lastEpochTag = 1000

// unusedTag is another, and has no value: an id that was taken more than once never had a
// transaction. Of one that was taken once the rest of the entry says so. A build that does not know
// it leaves it out when it writes the id again, which then is taken for one that had a transaction.
const unusedTag = 1001

// shardTag is a third. Without it, as after a build that does not know it, markers go to the topics
// that the coordinator's node knows by those names.
const raftGroupTag = 1002

// untouched reports whether an entry is what the first producer of an id is given.
func (e *entry) untouched() bool { return e.state == empty && e.epoch == 0 && e.previous == None }

func recordKey(id string) []byte {
	k := kmsg.NewTxnMetadataKey()
	k.Version, k.TransactionalID = keyVersion, id
	return k.AppendTo(nil)
}

// record returns what is written of a transactional id; a nil entry forgets it.
func (e *entry) record(id string) coordination.Record {
	if e == nil {
		return coordination.Record{Key: recordKey(id)}
	}
	v := kmsg.NewTxnMetadataValue()
	v.Version, v.State, v.ClientTransactionVersion = valueVersion, e.state, e.version
	v.ProducerID, v.PreviousProducerID, v.NextProducerID = e.producer, e.previous, e.next
	v.ProducerEpoch, v.TimeoutMillis = e.epoch, e.timeout
	v.LastUpdateTimestamp, v.StartTimestamp = e.updated, e.started
	if e.last != None {
		v.UnknownTags.Set(lastEpochTag, binary.BigEndian.AppendUint16(nil, uint16(e.last)))
	}
	if e.unused && !e.untouched() {
		v.UnknownTags.Set(unusedTag, nil)
	}
	if e.raftGroup != 0 {
		v.UnknownTags.Set(raftGroupTag, binary.BigEndian.AppendUint64(nil, e.raftGroup))
	}
	if e.state != empty {
		v.Topics = make([]kmsg.TxnMetadataValueTopic, len(e.topics))
	}
	for i, t := range e.topics {
		v.Topics[i].Topic, v.Topics[i].Partitions = t.Name, t.Partitions
	}
	return coordination.Record{Key: recordKey(id), Value: v.AppendTo(nil)}
}

// change is what a record says; a nil entry is that the id was forgotten.
type change struct {
	in *Coordinator
	id string
	to *entry
}

// decode is coordination.Decode for __transaction_state. A value that cannot be read says nothing
// of the id: the entry before it stands, in which no epoch is newer than one that was given out.
func (c *Coordinator) decode(_ coordination.Producer, r coordination.Record) (coordination.Change, error) {
	if len(r.Key) < 2 {
		return nil, fmt.Errorf("txn: a key of %d bytes", len(r.Key))
	}
	if binary.BigEndian.Uint16(r.Key) != keyVersion {
		return nil, nil // of a newer version
	}
	k := kmsg.NewTxnMetadataKey()
	if err := k.ReadFrom(r.Key); err != nil || !bytes.Equal(k.AppendTo(nil), r.Key) {
		return nil, fmt.Errorf("txn: the key of a transactional id cannot be read: %w", errors.Join(err))
	}
	if r.Value == nil {
		return &change{c, k.TransactionalID, nil}, nil
	}
	to, err := readEntry(r.Value)
	if err != nil {
		return nil, fmt.Errorf("txn: the state of %q: %w", k.TransactionalID, err)
	}
	return &change{c, k.TransactionalID, to}, nil
}

func readEntry(b []byte) (*entry, error) {
	v := kmsg.NewTxnMetadataValue()
	if err := v.ReadFrom(b); err != nil {
		return nil, err
	}
	if v.Version < 0 || v.Version > valueVersion || v.State < empty || v.State > completeAbort {
		return nil, fmt.Errorf("version %d, state %d is not known here", v.Version, v.State)
	}
	e := &entry{
		state: v.State, version: v.ClientTransactionVersion, epoch: v.ProducerEpoch, last: None, timeout: v.TimeoutMillis,
		producer: v.ProducerID, previous: v.PreviousProducerID, next: v.NextProducerID, updated: v.LastUpdateTimestamp, started: v.StartTimestamp,
	}
	e.unused = e.untouched()
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == lastEpochTag && len(b) == 2 {
			e.last = int16(binary.BigEndian.Uint16(b))
		}
		if tag == raftGroupTag && len(b) == 8 {
			e.raftGroup = binary.BigEndian.Uint64(b)
		}
		e.unused = e.unused || tag == unusedTag
	})
	for _, t := range v.Topics {
		e.topics = append(e.topics, Topic{t.Topic, t.Partitions})
	}
	return e, nil
}

// Key implements coordination.Change.
func (c *change) Key() string { return c.id }

// Record implements coordination.Change.
func (c *change) Record() coordination.Record { return c.to.record(c.id) }

// Apply implements coordination.Change.
func (c *change) Apply() { c.in.replace(c.id, c.to) }
