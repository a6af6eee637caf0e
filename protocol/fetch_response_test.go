package protocol

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// randomFetchResponse returns a response with random values in every field that a broker sets.
func randomFetchResponse(r *rand.Rand, version int16) *FetchResponse {
	randomBool := func() bool { return r.IntN(2) == 0 }
	f := &FetchResponse{FetchResponse: kmsg.NewPtrFetchResponse()}
	f.Version, f.ThrottleMillis, f.ErrorCode, f.SessionID = version, r.Int32(), int16(r.IntN(100)-1), r.Int32()
	for range r.IntN(4) {
		t := kmsg.NewFetchResponseTopic()
		t.Topic, t.TopicID = string(make([]byte, r.IntN(300))), [16]byte{byte(r.Int())}
		at := f.AddTopic(t)
		for range r.IntN(4) {
			f.AddPartition(at, randomPartition(r, randomBool), randomChunks(r))
		}
	}
	for i := 0; version >= 16 && i < r.IntN(3); i++ {
		b := kmsg.NewFetchResponseBroker()
		b.NodeID, b.Host, b.Port = r.Int32(), "host", 9092
		if randomBool() {
			b.Rack = kmsg.StringPtr("rack")
		}
		f.Brokers = append(f.Brokers, b)
	}
	return f
}

func randomPartition(r *rand.Rand, randomBool func() bool) kmsg.FetchResponseTopicPartition {
	p := kmsg.NewFetchResponseTopicPartition()
	p.Partition, p.ErrorCode, p.PreferredReadReplica = r.Int32(), int16(r.IntN(100)-1), int32(r.IntN(5)-1)
	p.HighWatermark, p.LastStableOffset, p.LogStartOffset = r.Int64(), r.Int64(), -1
	if randomBool() {
		p.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
		for range r.IntN(3) {
			p.AbortedTransactions = append(p.AbortedTransactions,
				kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: r.Int64(), FirstOffset: r.Int64()})
		}
	}
	if randomBool() {
		p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = r.Int32(), r.Int64()
	}
	if randomBool() {
		p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = r.Int32(), r.Int32()
	}
	return p
}

func randomChunks(r *rand.Rand) (all RecordChunks) {
	for range r.IntN(4) {
		chunk := make([]byte, r.IntN(3*minZeroCopyBytes))
		for i := range chunk {
			chunk[i] = byte(r.Uint32())
		}
		all = append(all, chunk)
	}
	return all
}

// Zero-copy encoding must match kmsg byte for byte in every version.
func TestFetchResponseMatchesKmsgEncoding(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for version := int16(4); version <= kmsg.NewPtrFetchRequest().MaxVersion(); version++ {
		for range longtest.Size(5, 50) {
			f := randomFetchResponse(r, version)
			want := f.ToKmsg().AppendTo(nil)
			if got := f.AppendTo([]byte("before")); !bytes.Equal(got, append([]byte("before"), want...)) {
				t.Fatalf("version %d: encoding differs from kmsg: got %d bytes, want %d", version, len(got), len(want))
			}
			for _, copies := range []bool{false, true} {
				checkBufferedEncoding(t, f, want, copies)
			}
		}
	}
}

// checkBufferedEncoding verifies the encoding of f after another response, in both a new and a
// reused buffer.
func checkBufferedEncoding(t *testing.T, f *FetchResponse, want []byte, copies bool) {
	t.Helper()
	e := ResponseBuffer{CopyRecords: copies}
	for range 2 {
		e.Append(1, kmsg.NewPtrHeartbeatResponse())
		e.Append(7, f)
		sent := bytes.Join(e.AppendBuffers(nil), nil)
		if len(sent) != e.Len() {
			t.Fatalf("version %d: got %d bytes, want Len() = %d", f.Version, len(sent), e.Len())
		}
		for range 2 {
			n := 4 + binary.BigEndian.Uint32(sent)
			if id := binary.BigEndian.Uint32(sent[4:]); id == 7 && !bytes.HasSuffix(sent[:n], want) {
				t.Fatalf("version %d: encoding differs from kmsg", f.Version)
			}
			sent = sent[n:]
		}
		if len(sent) > 0 {
			t.Fatalf("version %d: %d trailing bytes", f.Version, len(sent))
		}
		if e.Reset(); e.Len() != 0 || len(e.AppendBuffers(nil)) != 0 {
			t.Fatal("buffer is not empty after Reset")
		}
	}
}

// Encoding a Fetch response allocates memory only for its metadata.
func TestRecordsAreNotCopied(t *testing.T) {
	f := &FetchResponse{FetchResponse: kmsg.NewPtrFetchResponse()}
	f.Version = 13
	at := f.AddTopic(kmsg.NewFetchResponseTopic())
	for range 5 {
		f.AddPartition(at, kmsg.NewFetchResponseTopicPartition(),
			RecordChunks{make([]byte, 1<<20), make([]byte, 1<<20)})
	}
	e := ResponseBuffer{}
	e.Append(1, f)
	if cap(e.Buf) > 4<<10 || e.Len() < 10<<20 {
		t.Errorf("allocated %d bytes for a %d-byte response, want at most 4 KiB", cap(e.Buf), e.Len())
	}
}
