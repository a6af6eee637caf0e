package snapshotpb

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

var _, _ actor.IgnoreDeadLetterLogging = (*Offer)(nil), (*Chunk)(nil)

func testOffer() *Offer {
	return NewOffer(7, &raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), To: new(uint64(2)), From: new(uint64(1)), Term: new(uint64(3)),
		Snapshot: &raftpb.Snapshot{Data: []byte("s"), Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(9))}},
	})
}

func testRequest() *raft.ChunkRequest {
	return &raft.ChunkRequest{RaftGroup: 1, From: 2, To: 3, Stream: 4, Seq: 5, Next: 6, Upto: 7, Credit: 8}
}

func testChunk() *raft.Chunk {
	return &raft.Chunk{RaftGroup: 7, To: 2, Stream: 3, Seq: 4, First: 5, Entries: []*raftpb.Entry{
		{Term: new(uint64(6)), Index: new(uint64(5)), Data: []byte("x")},
		{Type: raftpb.EntryConfChangeV2.Enum(), Term: new(uint64(6)), Index: new(uint64(6))},
	}}
}

// These encodings are the wire format. Changing them breaks rolling upgrades.
func TestGoldenEncodings(t *testing.T) {
	const header = "0a0d08011002190300000000000000"
	for name, c := range map[string]struct {
		message Message
		body    string
	}{
		"offer":       {testOffer(), "10071a1108071002180120034a070a017312021009"},
		"request":     {NewChunkRequest(testRequest()), "10011802200328043005380640074808"},
		"chunk":       {NewChunk(testChunk()), "1007180220032804380542071006180522017842060802100618064de85d4824"},
		"unavailable": {NewChunk(&raft.Chunk{RaftGroup: 7, Unavailable: true}), "100730014d32ce1bff"},
	} {
		t.Run(name, func(t *testing.T) {
			proto.Merge(c.message.GetHeader(), &Header{FromNode: 1, ToNode: 2, Session: 3})
			golden, err := hex.DecodeString(header + c.body)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := proto.Marshal(c.message); err != nil || !bytes.Equal(got, golden) {
				t.Errorf("Marshal() = %x, %v; want %x. %s", got, err, golden, goldentest.Advice)
			}
			decoded := c.message.ProtoReflect().New().Interface()
			if err := proto.Unmarshal(golden, decoded); err != nil || !proto.Equal(decoded, c.message) {
				t.Errorf("Unmarshal() = %v, %v; want %v", decoded, err, c.message)
			}
		})
	}
}

func TestConversionRoundTrip(t *testing.T) {
	if got, want := NewChunkRequest(testRequest()).ToRaft(), testRequest(); *got != *want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, want := range []*raft.Chunk{testChunk(), {RaftGroup: 7, Unavailable: true}} {
		if got, err := NewChunk(want).ToRaft(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	if got, err := testOffer().ToRaft(); err != nil || !proto.Equal(got, testOffer().Message) {
		t.Errorf("got %v, %v; want %v", got, err, testOffer().Message)
	}
}

func TestOfferValidation(t *testing.T) {
	for name, modify := range map[string]func(*Offer){
		"no message":      func(o *Offer) { o.Message = nil },
		"no snapshot":     func(o *Offer) { o.Message.Snapshot = nil },
		"wrong type":      func(o *Offer) { o.Message.Type = raftpb.MsgStorageAppendResp.Enum() },
		"local sender":    func(o *Offer) { o.Message.From = new(etcdraft.LocalAppendThread) },
		"local recipient": func(o *Offer) { o.Message.To = new(etcdraft.LocalApplyThread) },
	} {
		offer := testOffer()
		modify(offer)
		if _, err := offer.ToRaft(); err == nil {
			t.Errorf("%s: offer was accepted", name)
		}
	}
}

func TestChunkValidation(t *testing.T) {
	for name, modify := range map[string]func(*Chunk){
		"group":       func(c *Chunk) { c.Group++ },
		"replica":     func(c *Chunk) { c.ToReplica++ },
		"stream":      func(c *Chunk) { c.Stream++ },
		"sequence":    func(c *Chunk) { c.Sequence++ },
		"unavailable": func(c *Chunk) { c.Unavailable = true },
		"first index": func(c *Chunk) { c.FirstIndex++ },
		"entry type":  func(c *Chunk) { c.Entries[1].Type = nil },
		"entry term":  func(c *Chunk) { *c.Entries[1].Term++ },
		"entry index": func(c *Chunk) { *c.Entries[1].Index++ },
		"entry data":  func(c *Chunk) { c.Entries[0].Data[0]++ },
		"truncated":   func(c *Chunk) { c.Entries = c.Entries[:1] },
		"emptied":     func(c *Chunk) { c.Entries = nil },
	} {
		chunk := NewChunk(testChunk())
		modify(chunk)
		if _, err := chunk.ToRaft(); err == nil {
			t.Errorf("%s: modified chunk was accepted", name)
		}
	}
}
