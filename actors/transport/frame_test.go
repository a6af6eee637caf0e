package transport

import (
	"bytes"
	"errors"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func appendMessage(index uint64, sizes ...int) RaftMessage {
	m := &raftpb.Message{
		Type:  raftpb.MsgApp.Enum(),
		From:  new(uint64(4)),
		To:    new(uint64(5)),
		Term:  new(uint64(6)),
		Index: new(index - 1),
	}
	for i, size := range sizes {
		m.Entries = append(m.Entries, &raftpb.Entry{
			Index: new(index + uint64(i)), Data: bytes.Repeat([]byte{byte(i)}, size),
		})
	}
	return RaftMessage{RaftGroup: storage.RaftGroupID(index), Message: m}
}

func TestRaftFrameRoundTrip(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		var b []byte
		var in []RaftMessage
		for range rapid.IntRange(0, 20).Draw(t, "messages") {
			sizes := rapid.SliceOfN(rapid.IntRange(0, 3000), 0, 5).Draw(t, "sizes")
			in = append(in, appendMessage(rapid.Uint64Range(1, 1<<60).Draw(t, "index"), sizes...))
			var err error
			if b, err = appendRaft(b, in[len(in)-1]); err != nil {
				t.Fatal(err)
			}
		}
		out, err := parseRaft(nil, b)
		if err != nil || len(out) != len(in) {
			t.Fatalf("decoded %d messages, want %d (error: %v)", len(out), len(in), err)
		}
		for i := range in {
			if out[i].RaftGroup != in[i].RaftGroup || !proto.Equal(out[i].Message, in[i].Message) {
				t.Fatalf("sent %v, got %v", in[i], out[i])
			}
		}
	})
}

// An entry that fills most of a frame aliases it. Smaller entries are copied.
func TestSmallEntriesDoNotPinFrame(t *testing.T) {
	want := appendMessage(1, 100_000, 10, 40_000)
	b, _ := appendRaft(nil, want)
	out, err := parseRaft(nil, b)
	if err != nil {
		t.Fatal(err)
	}
	clear(b)
	got := out[0].Message.Entries
	if !proto.Equal(got[1], want.Message.Entries[1]) || !proto.Equal(got[2], want.Message.Entries[2]) {
		t.Error("small entry aliases the frame")
	}
	if !bytes.Equal(got[0].Data, make([]byte, 100_000)) {
		t.Error("an entry that is most of its frame was copied")
	}
	if cap(got[0].Data) != len(got[0].Data) {
		t.Error("entry has spare capacity inside the frame")
	}
}

// FuzzParseMessage compares parseMessage with proto.Unmarshal.
func FuzzParseMessage(f *testing.F) {
	for _, r := range []RaftMessage{appendMessage(1, 10, 20_000), appendMessage(3), heartbeat(9),
		{Message: &raftpb.Message{
			Type: raftpb.MsgSnap.Enum(),
			Snapshot: &raftpb.Snapshot{
				Data: []byte("snapshot"), Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(3))},
			},
			Context: []byte("context"),
			Entries: []*raftpb.Entry{
				{
					Type:  raftpb.EntryConfChangeV2.Enum(),
					Term:  new(uint64(1)),
					Index: new(uint64(2)),
					Data:  []byte{},
				}, {},
			},
		}}} {
		b, _ := proto.Marshal(r.Message)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) { checkParserMatchesProtobuf(t, b) })
}

// checkParserMatchesProtobuf verifies that parseMessage and proto.Unmarshal agree on b.
func checkParserMatchesProtobuf(t interface{ Fatalf(string, ...any) }, b []byte) {
	want := &raftpb.Message{}
	failed := proto.Unmarshal(b, want)
	got, err := parseMessage(b, len(b))
	if (err != nil) != (failed != nil) {
		t.Fatalf("parseMessage error = %v, want %v", err, failed)
	}
	if err == nil && !proto.Equal(got, want) {
		t.Fatalf("parseMessage = %v, want %v", got, want)
	}
}

func TestParseMessageMalformedInput(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		b, err := proto.Marshal(appendMessage(rapid.Uint64().Draw(t, "index"),
			rapid.SliceOfN(rapid.IntRange(0, 40), 0, 3).Draw(t, "sizes")...).Message)
		if err != nil {
			t.Fatal(err)
		}
		for range rapid.IntRange(0, 3).Draw(t, "flips") {
			b[rapid.IntRange(0, len(b)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
		}
		checkParserMatchesProtobuf(t, b[:rapid.IntRange(0, len(b)).Draw(t, "length")])
	})
}

// A peer could use Raft's local-only messages to falsely acknowledge a disk write.
func TestLocalMessagesAreDropped(t *testing.T) {
	var b []byte
	for _, m := range []*raftpb.Message{
		{Type: raftpb.MsgStorageAppendResp.Enum(), From: new(uint64(raft.LocalAppendThread)), To: new(uint64(1))},
		{Type: raftpb.MsgAppResp.Enum(), From: new(uint64(raft.LocalApplyThread)), To: new(uint64(1))},
		{Type: raftpb.MsgAppResp.Enum(), From: new(uint64(1)), To: new(uint64(raft.LocalApplyThread))},
		{Type: raftpb.MsgHup.Enum(), From: new(uint64(1)), To: new(uint64(2))},
	} {
		b, _ = appendRaft(b, RaftMessage{RaftGroup: 1, Message: m})
	}
	if out, err := parseRaft(nil, b); err != nil || len(out) != 0 {
		t.Fatalf("%v, %v", out, err)
	}
}

func TestMessageEncodingAliasesFrame(t *testing.T) {
	f := frame{kind: frameRaft, class: bulk, from: 1, to: 2, incarnation: 3, session: 4}
	sent := &message{frame: append(f.newBuffer(10), "body"...)}
	wire, err := proto.Marshal(sent)
	if err != nil || &wire[0] != &sent.frame[0] {
		t.Fatalf("frame was copied or could not be decoded (error: %v)", err)
	}
	got := frameMessageType.New().Interface().(*message)
	if err := proto.Unmarshal(wire, got); err != nil || &got.frame[0] != &wire[0] {
		t.Fatalf("frame was copied or could not be decoded (error: %v)", err)
	}
	parsed, err := parseFrame(got.frame)
	if err != nil || string(parsed.body) != "body" {
		t.Fatalf("%+v, %v", parsed, err)
	}
	f.body = parsed.body
	if parsed.kind != f.kind || parsed.class != f.class || parsed.from != 1 || parsed.to != 2 ||
		parsed.incarnation != 3 || parsed.session != 4 {
		t.Fatalf("sent %+v, got %+v", f, parsed)
	}
}

func FuzzParse(f *testing.F) {
	b, _ := appendRaft(nil, appendMessage(1, 10, 20))
	head := frame{kind: frameRaft}
	f.Add(append(head.newBuffer(0), b...))
	f.Add(append(head.newBuffer(0), rpcRequest{1, "kind", "host:1", []byte("x")}.appendTo(nil)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := parseFrame(b)
		if err != nil {
			return
		}
		if _, err := parseRaft(nil, got.body); err != nil && !errors.Is(err, errFrame) {
			t.Error(err)
		}
		if q, err := parseRequest(got.body); err == nil && !bytes.Equal(q.appendTo(nil), got.body) {
			t.Error("RPC request changed in a round trip")
		}
		var a callTable
		a.init()
		_ = a.handleResponse(1, got.body)
		p := &peer{}
		p.windows[got.class].init(1 << 20)
		_ = handleCredit(p, got)
	})
}

func BenchmarkPack(b *testing.B) {
	for name, m := range map[string]RaftMessage{
		"heartbeat": heartbeat(1 << 30), "entry of 16 KiB": appendMessage(1<<30, 16<<10),
	} {
		b.Run(name, func(b *testing.B) {
			buffer := make([]byte, 0, 1<<20)
			b.ReportAllocs()
			for b.Loop() {
				buffer, _ = appendRaft(buffer[:0], m)
			}
			b.ReportMetric(float64(len(buffer)), "B/message")
		})
		b.Run(name+", unpack", func(b *testing.B) {
			buffer, _ := appendRaft(nil, m)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := parseRaft(nil, buffer); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// Liveness probes are empty appends that belong to no Raft group.
func TestEmptyAppendIsDeliveredAsBulk(t *testing.T) {
	b, err := appendRaft(nil, RaftMessage{Message: &raftpb.Message{Type: raftpb.MsgApp.Enum()}})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := parseRaft(nil, b); err != nil || len(got) != 1 || !got[0].IsBulk() {
		t.Errorf("got %v, %v; want one bulk message", got, err)
	}
}

func TestParseAppendAllocations(t *testing.T) {
	b, err := proto.Marshal(appendMessage(7, 1000).Message)
	if err != nil {
		t.Fatal(err)
	}
	const want = 5 // the message, the entry, the values of each, and the slice of entries
	if got := testing.AllocsPerRun(1000, func() { _, _ = parseMessage(b, len(b)) }); got > want {
		t.Errorf("got %v allocations, want at most %d", got, want)
	}
}
