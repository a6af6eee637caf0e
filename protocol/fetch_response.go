package protocol

import (
	"bytes"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FetchResponse is a Fetch response (v4 or later) that references record data in its read buffers
// to avoid copying. The RecordBatches fields of the embedded response are unused.
type FetchResponse struct {
	*kmsg.FetchResponse
	// Records holds the record data, indexed like the response's topics and partitions.
	Records [][]RecordChunks
	// Release, if non-nil, releases the record buffers. Call it after the response is sent or
	// discarded.
	Release func()
}

// RecordChunks holds consecutive record batches in one or more buffers. A batch never spans two
// buffers.
type RecordChunks [][]byte

// Len returns the total size in bytes.
func (c RecordChunks) Len() (n int) {
	for _, chunk := range c {
		n += len(chunk)
	}
	return n
}

// AddTopic appends a topic without partitions and returns its index.
func (f *FetchResponse) AddTopic(t kmsg.FetchResponseTopic) int {
	f.Topics = append(f.Topics, t)
	f.Records = append(f.Records, nil)
	return len(f.Topics) - 1
}

// AddPartition appends a partition and its records to the topic at the given index.
func (f *FetchResponse) AddPartition(topic int, p kmsg.FetchResponseTopicPartition, records RecordChunks) {
	f.Topics[topic].Partitions = append(f.Topics[topic].Partitions, p)
	f.Records[topic] = append(f.Records[topic], records)
}

// RecordBytes returns the total size of the record data in bytes.
func (f *FetchResponse) RecordBytes() (n int) {
	for _, topic := range f.Records {
		for _, records := range topic {
			n += records.Len()
		}
	}
	return n
}

// ToKmsg returns an equivalent kmsg response that contains copies of the records.
func (f *FetchResponse) ToKmsg() *kmsg.FetchResponse {
	r := *f.FetchResponse
	r.Topics = append([]kmsg.FetchResponseTopic(nil), r.Topics...)
	for i := range r.Topics {
		t := &r.Topics[i]
		t.Partitions = append([]kmsg.FetchResponseTopicPartition(nil), t.Partitions...)
		for k := range t.Partitions {
			t.Partitions[k].RecordBatches = append([]byte{}, bytes.Join(f.Records[i][k], nil)...)
		}
	}
	return &r
}

// AppendTo implements kmsg.Response.
func (f *FetchResponse) AppendTo(dst []byte) []byte {
	e := ResponseBuffer{Buf: dst, CopyRecords: true}
	f.encode(&e)
	return e.Buf
}

// estimateCopiedBytes returns the approximate encoded size, excluding chunks sent by reference.
func (f *FetchResponse) estimateCopiedBytes() int {
	n := 256
	for i := range f.Topics {
		n += 64 + len(f.Topics[i].Topic)
		for k := range f.Topics[i].Partitions {
			n += 128
			for _, chunk := range f.Records[i][k] {
				if len(chunk) < minZeroCopyBytes {
					n += len(chunk)
				}
			}
		}
	}
	return n
}

// firstFlexibleFetchVersion is the first Fetch version with tagged fields and compact lengths.
const firstFlexibleFetchVersion = 12

// encode appends the response body to e. The output is identical to kmsg's.
func (f *FetchResponse) encode(e *ResponseBuffer) {
	flexible := f.Version >= firstFlexibleFetchVersion
	b := binary.BigEndian.AppendUint32(e.Buf, uint32(f.ThrottleMillis))
	if f.Version >= 7 {
		b = binary.BigEndian.AppendUint16(b, uint16(f.ErrorCode))
		b = binary.BigEndian.AppendUint32(b, uint32(f.SessionID))
	}

	e.Buf = appendLength(b, len(f.Topics), flexible)
	for i := range f.Topics {
		t := &f.Topics[i]
		if f.Version >= 13 {
			e.Buf = append(e.Buf, t.TopicID[:]...)
		} else {
			e.Buf = appendString(e.Buf, t.Topic, flexible)
		}
		e.Buf = appendLength(e.Buf, len(t.Partitions), flexible)
		for k := range t.Partitions {
			f.encodePartition(e, &t.Partitions[k], f.Records[i][k])
		}

		if flexible {
			e.Buf = append(e.Buf, 0) // no tags
		}
	}

	if flexible {
		e.Buf = f.appendBrokers(e.Buf)
	}
}

func (f *FetchResponse) encodePartition(e *ResponseBuffer, p *kmsg.FetchResponseTopicPartition, records RecordChunks) {
	flexible := f.Version >= firstFlexibleFetchVersion
	b := binary.BigEndian.AppendUint32(e.Buf, uint32(p.Partition))
	b = binary.BigEndian.AppendUint16(b, uint16(p.ErrorCode))
	b = binary.BigEndian.AppendUint64(b, uint64(p.HighWatermark))
	b = binary.BigEndian.AppendUint64(b, uint64(p.LastStableOffset))
	if f.Version >= 5 {
		b = binary.BigEndian.AppendUint64(b, uint64(p.LogStartOffset))
	}

	aborted := len(p.AbortedTransactions)
	if p.AbortedTransactions == nil {
		aborted = -1
	}
	b = appendLength(b, aborted, flexible)
	for _, a := range p.AbortedTransactions {
		b = binary.BigEndian.AppendUint64(b, uint64(a.ProducerID))
		b = binary.BigEndian.AppendUint64(b, uint64(a.FirstOffset))
		if flexible {
			b = append(b, 0) // no tags
		}
	}

	if f.Version >= 11 {
		b = binary.BigEndian.AppendUint32(b, uint32(p.PreferredReadReplica))
	}

	e.Buf = appendLength(b, records.Len(), flexible)
	for _, chunk := range records {
		e.appendRecords(chunk)
	}

	if flexible {
		e.Buf = appendPartitionTags(e.Buf, p)
	}
}

// appendPartitionTags appends the DivergingEpoch and CurrentLeader tagged fields if they are set.
func appendPartitionTags(b []byte, p *kmsg.FetchResponseTopicPartition) []byte {
	countAt := len(b)
	b = append(b, 0)

	if d := p.DivergingEpoch; d.Epoch != -1 || d.EndOffset != -1 {
		b[countAt]++
		b = append(b, 0, 4+8+1) // tag, and the size of the epoch, the offset and the empty tags
		b = binary.BigEndian.AppendUint32(b, uint32(d.Epoch))
		b = append(binary.BigEndian.AppendUint64(b, uint64(d.EndOffset)), 0)
	}

	if l := p.CurrentLeader; l.LeaderID != -1 || l.LeaderEpoch != -1 {
		b[countAt]++
		b = append(b, 1, 4+4+1) // tag, and the size of the ID, the epoch and the empty tags
		b = binary.BigEndian.AppendUint32(b, uint32(l.LeaderID))
		b = append(binary.BigEndian.AppendUint32(b, uint32(l.LeaderEpoch)), 0)
	}
	return b
}

// appendBrokers appends the top-level tagged field that lists leader endpoints. The field is
// complex and rare, so kmsg encodes it.
func (f *FetchResponse) appendBrokers(b []byte) []byte {
	if len(f.Brokers) == 0 {
		return append(b, 0)
	}

	const before = 4 + 2 + 4 + 1 // throttling, error, session, no topics
	only := kmsg.FetchResponse{Version: f.Version, Brokers: f.Brokers}
	return append(b, only.AppendTo(nil)[before:]...)
}

// appendLength appends the length of an array or of bytes; -1 is null.
func appendLength(b []byte, n int, flexible bool) []byte {
	if flexible {
		return binary.AppendUvarint(b, uint64(n+1))
	}
	return binary.BigEndian.AppendUint32(b, uint32(n))
}

func appendString(b []byte, s string, flexible bool) []byte {
	if flexible {
		return append(binary.AppendUvarint(b, uint64(len(s)+1)), s...)
	}
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}
