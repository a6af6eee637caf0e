package transport

import (
	"errors"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Heartbeats stay encoded until Decode is called. Other messages are decoded immediately.
func TestHeartbeatsDecodedLazily(t *testing.T) {
	response := &raftpb.Message{
		Type:    raftpb.MsgHeartbeatResp.Enum(),
		From:    new(uint64(2)),
		To:      new(uint64(1)),
		Term:    new(uint64(3)),
		Context: []byte("round"),
	}
	wire, err := proto.Marshal(response)
	if err != nil {
		t.Fatal(err)
	}
	request, encoded, other :=
		heartbeat(5), RaftMessage{RaftGroup: 8, Message: response, Wire: wire}, appendMessage(9, 10)
	var b []byte
	for _, m := range []RaftMessage{request, encoded, other} {
		if b, err = appendRaft(b, m); err != nil {
			t.Fatal(err)
		}
	}
	out, err := parseRaft(nil, b)
	if err != nil || len(out) != 3 || out[0].Message != nil || out[1].Message != nil || out[2].Wire != nil {
		t.Fatalf("%+v, %v", out, err)
	}
	for i, want := range []RaftMessage{request, encoded, other} {
		if estimateMessageBytes(out[i].Message) != estimateMessageBytes(want.Message) {
			t.Errorf("message %d: receiver size = %d, sender size = %d",
				i, estimateMessageBytes(out[i].Message), estimateMessageBytes(want.Message))
		}
		if err := out[i].Decode(); err != nil || out[i].RaftGroup != want.RaftGroup ||
			!proto.Equal(out[i].Message, want.Message) {
			t.Errorf("sent %v, got %v, %v", want, out[i], err)
		}
	}
}

// A heartbeat prefix must not bypass validation.
func TestDecodeRejectsInvalidHeartbeats(t *testing.T) {
	prefix := []byte{1 << 3, byte(raftpb.MsgHeartbeat)}
	for name, m := range map[string]*raftpb.Message{
		"another type":   {Type: raftpb.MsgApp.Enum()},
		"entries":        {Entries: appendMessage(1, 10).Message.Entries},
		"a local sender": {From: new(uint64(raft.LocalAppendThread))},
		"a local target": {To: new(uint64(raft.LocalApplyThread))},
	} {
		rest, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		got := RaftMessage{Wire: append(prefix[:2:2], rest...)}
		if err := got.Decode(); !isEncodedHeartbeat(got.Wire) || !errors.Is(err, errInvalidHeartbeat) ||
			got.Message != nil {
			t.Errorf("%s: %v, %v", name, got.Message, err)
		}
	}
	if got := (&RaftMessage{Wire: append(prefix[:2:2], 0xff)}); !errors.Is(got.Decode(), errFrame) {
		t.Error("malformed input did not return errFrame")
	}
}
