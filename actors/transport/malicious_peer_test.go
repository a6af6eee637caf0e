package transport

import (
	"context"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Malicious input must not crash the node or disrupt its peer connections.
func TestTransportSurvivesMaliciousClient(t *testing.T) {
	a, b := startPair(t, 0)
	for _, address := range []string{b.address.Control, b.address.Bulk} {
		conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		sendMaliciousMessages(t, remote.NewRemotingClient(conn))
	}
	if got := a.runCommand("ask 2 echo 100"); got != "ok" {
		t.Errorf("RPC after malicious input: got %s, want ok", got)
	}
	sendUntilDelivered(t, a, b, 10, mebi)
	sendUntilDelivered(t, b, a, 10, mebi)
}

func sendMaliciousMessages(t *testing.T, c remote.RemotingClient) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), polltest.HangTimeout)
	defer cancel()
	if _, err := c.ListProcesses(ctx, &remote.ListProcessesRequest{}); status.Code(err) != codes.Unimplemented {
		t.Errorf("ListProcesses: got %v, want Unimplemented", err)
	}
	s, err := c.Receive(ctx)
	if err != nil {
		t.Fatal(err)
	}
	pill, _ := proto.Marshal(&actor.PoisonPill{})
	bad := []*remote.MessageBatch{
		batchOf("actor.PoisonPill", frameActorName, pill),
		batchOf("actor.Stop", frameActorName, nil),
		batchOf("actor.PoisonPill", "activator", pill),
		batchOf("no.such.Type", frameActorName, nil),
		batchOf(messageName, frameActorName, nil),
		batchOf(messageName, frameActorName, []byte("garbage that is longer than the header of a frame")),
		batchOf(messageName, frameActorName,
			forgeRaftFrame(1, 2, []byte{0, 0, 0, 0, 0, 0, 0, 7, 0xff, 0xff, 0xff, 0xff, 1})),
		batchOf(messageName, frameActorName, forgeRaftFrame(1, 2, []byte{0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 1, 0xff})),
		batchOf(messageName, frameActorName, forgeRaftFrame(99, 2, nil)),
		batchOf(messageName, frameActorName, forgeRaftFrame(1, 99, nil)),
		{Envelopes: []*remote.MessageEnvelope{{TypeId: 9, Target: 9}, {TypeId: -1}, {Sender: 5}}},
	}
	for _, batch := range bad {
		err := s.Send(&remote.RemoteMessage{MessageType: &remote.RemoteMessage_MessageBatch{MessageBatch: batch}})
		if err != nil {
			t.Fatal(err)
		}
	}
	// The stream must still complete a handshake.
	err = s.Send(&remote.RemoteMessage{
		MessageType: &remote.RemoteMessage_ConnectRequest{ConnectRequest: &remote.ConnectRequest{
			ConnectionType: &remote.ConnectRequest_ServerConnection{
				ServerConnection: &remote.ServerConnection{MemberId: "stranger"},
			},
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Recv(); err != nil {
		t.Error(err)
	}
}

func batchOf(typeName, target string, data []byte) *remote.MessageBatch {
	return &remote.MessageBatch{
		TypeNames: []string{typeName}, Targets: []string{target},
		Envelopes: []*remote.MessageEnvelope{{MessageData: data}},
	}
}

// forgeRaftFrame returns a Raft frame with an arbitrary sender and body.
func forgeRaftFrame(from, to metadata.NodeID, body []byte) []byte {
	f := frame{kind: frameRaft, class: bulk, from: from, to: to, incarnation: 1, session: 12345}
	return append(f.newBuffer(0), body...)
}
