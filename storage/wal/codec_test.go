package wal

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

func sampleBatch() writeBatch {
	s := storage.State{
		RaftGroup:  1,
		Replica:    2,
		Generation: 3,
		Term:       4,
		Vote:       5,
		Commit:     6,
		Start:      storage.Position{Index: 7, Term: 1},
		Last:       storage.Position{Index: 301, Term: 4},
		Next: storage.LogRange{
			Start: storage.Position{Index: 8, Term: 2},
			Last:  storage.Position{Index: 9, Term: 2},
		},
	}

	packs := []badger.StagedPack{
		{Replica: 2, Generation: 3, Epoch: 1, From: 297, To: 300},
		{Replica: 2, Generation: 3, Epoch: 1, From: 300, To: 302},
	}
	packs[1].Location.File = 7
	packs[1].Location.Block = 8
	packs[1].Location.Bytes = 99

	return writeBatch{
		staged:    [][]badger.StagedPack{nil, packs},
		overtakes: 11,
		node:      &storage.Node{ClusterID: "c", NodeID: 3, Incarnation: 9},
		appends: []storage.Append{
			{State: s, Entries: []*raftpb.Entry{
				{Type: raftpb.EntryNormal.Enum(), Index: new(uint64(300)), Term: new(uint64(3)), Data: []byte("ab")},
				{Type: raftpb.EntryConfChangeV2.Enum(), Index: new(uint64(301)), Term: new(uint64(4))},
			}},
			{
				State: s,
				Checkpoint: &storage.Checkpoint{
					Position: storage.Position{Index: 300, Term: 3},
					Conf:     &raftpb.ConfState{Voters: []uint64{1}},
					Machine:  []byte("m"),
				},
			},
		},
	}
}

// TestGoldenBytes pins the record encoding, which future builds must be able to read.
func TestGoldenBytes(t *testing.T) {
	w := sampleBatch()

	b, err := w.encode(nil)
	if err != nil {
		t.Fatal(err)
	}
	goldentest.CheckHex(t, b, golden)

	stored, _ := hex.DecodeString(golden)
	got, err := decodeBatch(stored)
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got.node, w.node) {
		t.Errorf("decoded node = %+v, want %+v", got.node, w.node)
	}
	if !reflect.DeepEqual(got.appends[0].State, w.appends[0].State) {
		t.Errorf("decoded state = %+v, want %+v", got.appends[0].State, w.appends[0].State)
	}
	if n := len(got.appends[0].Entries); n != 2 {
		t.Errorf("decoded %d entries, want 2", n)
	}
	if !reflect.DeepEqual(got.staged, w.staged) {
		t.Errorf("decoded staged packs = %+v, want %+v", got.staged, w.staged)
	}

	again, err := got.encode(nil)
	if err != nil {
		t.Fatalf("encode the decoded batch: %v", err)
	}
	if !bytes.Equal(again, b) {
		t.Errorf("re-encoded batch:\n%x, want\n%x", again, b)
	}
}

const golden = "020b81017b22436c75737465724944223a2263222c224e6f64654944223a332c22496e6361726e6174696f6e223a392c22" +
	"426f6f7473747261704d656d62657273223a6e756c6c2c2252756e223a7b22496e6361726e6174696f6e223a302c224e" +
	"756d626572223a302c224944223a302c2244757261626c6556657273696f6e223a307d7d020301020405060701ad0204" +
	"0802090200020003026162020400000301020405060701ad0204080209020202010708630301000000000e7b22766f74" +
	"657273223a5b315d7dac0203016d"

// FuzzDecode checks that decoding never panics and that every decoded batch can be encoded.
func FuzzDecode(f *testing.F) {
	w := sampleBatch()
	b, _ := w.encode(nil)
	f.Add(b)

	f.Fuzz(func(t *testing.T, b []byte) {
		w, err := decodeBatch(b)
		if err != nil {
			return
		}
		if _, err := w.encode(nil); err != nil {
			t.Errorf("encode a decoded batch: %v", err)
		}
	})
}
