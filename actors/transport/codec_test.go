package transport

import (
	"bytes"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func wrapBatch(b *remote.MessageBatch) *remote.RemoteMessage {
	return &remote.RemoteMessage{MessageType: &remote.RemoteMessage_MessageBatch{MessageBatch: b}}
}

// drawMessage generates a random protoactor message, usually a batch.
func drawMessage(t *rapid.T) *remote.RemoteMessage {
	names := rapid.SliceOfN(rapid.String(), 0, 3)
	b := &remote.MessageBatch{TypeNames: names.Draw(t, "types"), Targets: names.Draw(t, "targets")}
	for range rapid.IntRange(0, 5).Draw(t, "envelopes") {
		e := &remote.MessageEnvelope{
			TypeId: rapid.Int32().Draw(t, "type"),
			Target: rapid.Int32Range(0, 1000).Draw(t, "target"),
		}
		e.MessageData = bytes.Repeat([]byte{7},
			rapid.SampledFrom([]int{0, 1, maxCopyBytes, maxCopyBytes + 1, 70_000}).Draw(t, "data"))
		if rapid.IntRange(0, 9).Draw(t, "header") == 0 {
			e.MessageHeader = &remote.MessageHeader{HeaderData: map[string]string{"a": "b"}}
		}
		b.Envelopes = append(b.Envelopes, e)
	}
	switch rapid.IntRange(0, 9).Draw(t, "other") {
	case 0:
		return &remote.RemoteMessage{
			MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{}},
		}
	case 1:
		b.Senders = append(b.Senders, actor.NewPID("host", "id"))
	}
	return wrapBatch(b)
}

// splitRandomly splits b into buffers of random size, like gRPC's receive path.
func splitRandomly(t *rapid.T, b []byte) (all mem.BufferSlice) {
	for len(b) > 0 {
		n := rapid.IntRange(1, len(b)).Draw(t, "piece")
		all = append(all, mem.SliceBuffer(b[:n]))
		b = b[n:]
	}
	return all
}

// Nodes with and without the custom codec must interoperate.
func TestCodecCompatibleWithProtobuf(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		m := drawMessage(t)
		want, err := proto.Marshal(m)
		if err != nil {
			t.Skip(err) // not UTF-8
		}
		written, err := frameCodec.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		read := &remote.RemoteMessage{}
		if err := proto.Unmarshal(written.Materialize(), read); err != nil || !proto.Equal(read, m) {
			t.Fatalf("proto.Unmarshal = %v, want %v (error %v)", read, m, err)
		}
		again := &remote.RemoteMessage{}
		if err := frameCodec.Unmarshal(splitRandomly(t, want), again); err != nil || !proto.Equal(again, m) {
			t.Fatalf("codec.Unmarshal = %v, want %v (error %v)", again, m, err)
		}
	})
}

// checkCodecMatchesProtobuf verifies that the codec decodes all input that protobuf accepts, with
// the same result. The codec may additionally accept invalid UTF-8.
func checkCodecMatchesProtobuf(t interface{ Fatalf(string, ...any) }, b []byte) {
	want, got := &remote.RemoteMessage{}, &remote.RemoteMessage{}
	failed, err := proto.Unmarshal(b, want), frameCodec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, got)
	if err != nil && failed == nil {
		t.Fatalf("protobuf decoded %v, but the codec failed: %v", want, err)
	}
	if err == nil && failed == nil && !proto.Equal(got, want) {
		t.Fatalf("protobuf decoded %v, but the codec decoded %v", want, got)
	}
}

func TestCodecMalformedInput(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		b, err := proto.Marshal(drawMessage(t))
		if err != nil || len(b) == 0 {
			t.Skip()
		}
		for range rapid.IntRange(1, 3).Draw(t, "flips") {
			b[rapid.IntRange(0, min(len(b), 64)-1).Draw(t, "at")] = rapid.Byte().Draw(t, "byte")
		}
		checkCodecMatchesProtobuf(t, b[:rapid.IntRange(0, len(b)).Draw(t, "length")])
	})
}

func FuzzTheCodec(f *testing.F) {
	for _, m := range []*remote.RemoteMessage{
		wrapBatch(batchOf("type", "target", []byte("data"))), wrapBatch(&remote.MessageBatch{}),
	} {
		b, _ := proto.Marshal(m)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) { checkCodecMatchesProtobuf(t, b) })
}

// A frame is sent without copying and received with one copy.
func TestCodecAvoidsFrameCopies(t *testing.T) {
	longtest.Require(t)
	frame := make([]byte, 1<<20)
	m := wrapBatch(batchOf(messageName, frameActorName, frame))
	sent, err := frameCodec.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	if last := sent[len(sent)-1].ReadOnlyData(); &last[0] != &frame[0] {
		t.Error("the frame was copied")
	}
	if n := testing.AllocsPerRun(10, func() { frameCodec.Marshal(m) }); n > 10 {
		t.Errorf("%v allocations to send a frame", n)
	}
	var received int64
	result := testing.Benchmark(func(b *testing.B) {
		b.ReportAllocs()
		for range b.N {
			frameCodec.Unmarshal(sent, &remote.RemoteMessage{})
		}
	})
	if received = result.AllocedBytesPerOp(); received > 1<<20+64<<10 {
		t.Errorf("%d bytes of memory to receive a frame of 1 MiB", received)
	}
}
