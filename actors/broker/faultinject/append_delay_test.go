package faultinject

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// arrival is a Raft message and the time that it took to reach an arrivalRecorder.
type arrival struct {
	messageType raftpb.MessageType
	after       time.Duration
}

type arrivalRecorder struct {
	transport.Receiver
	start time.Time

	mu       sync.Mutex
	arrivals []arrival
}

func (r *arrivalRecorder) HandleRaft(_ metadata.NodeID, messages []transport.RaftMessage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		r.arrivals = append(r.arrivals, arrival{messageType: m.Message.GetType(), after: time.Since(r.start)})
	}
}

func TestAppendDelayAppliesOnlyToAppendsOfSelectedNode(t *testing.T) {
	tests := []struct {
		name string
		node metadata.NodeID
		want []arrival
	}{
		{name: "selected node", node: 2, want: []arrival{
			{messageType: raftpb.MsgHeartbeat},
			{messageType: raftpb.MsgApp, after: AppendDelay},
			{messageType: raftpb.MsgSnap, after: AppendDelay},
		}},
		{name: "other node", node: 1, want: []arrival{
			{messageType: raftpb.MsgApp},
			{messageType: raftpb.MsgHeartbeat},
			{messageType: raftpb.MsgSnap},
		}},
	}

	t.Setenv(DelayedNodeEnv, "2")
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				got := receiveOnNode(t, test.node, raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap)
				if !slices.Equal(got, test.want) {
					t.Errorf("got arrivals %v, want %v", got, test.want)
				}
			})
		})
	}
}

// receiveOnNode passes one message of each type to a node's transport, and returns their arrivals.
func receiveOnNode(t *testing.T, id metadata.NodeID, types ...raftpb.MessageType) []arrival {
	t.Helper()

	network := &recordingTransport{}
	env, err := DelayIfSelected(node.Env{
		Transport: func(transport.Options) (transport.Transport, error) { return network, nil },
	}, id)
	if err != nil {
		t.Fatalf("select the delayed node: %v", err)
	}

	recorder := &arrivalRecorder{start: time.Now()}
	wrapped, _ := env.Transport(transport.Options{}) // neither call can fail
	_ = wrapped.Start(recorder)

	for _, messageType := range types {
		network.receiver.HandleRaft(3, []transport.RaftMessage{{Message: &raftpb.Message{Type: messageType.Enum()}}})
	}
	select {
	case <-time.After(2 * AppendDelay):
	case <-t.Context().Done():
	}

	recorder.mu.Lock()
	defer recorder.mu.Unlock()
	return recorder.arrivals
}

func TestAppendDelayRejectsMalformedNodeID(t *testing.T) {
	for _, text := range []string{"node2", "0", "-1"} {
		t.Setenv(DelayedNodeEnv, text)

		if _, err := DelayIfSelected(node.Env{}, 2); err == nil {
			t.Errorf("%q: got no error, want one that rejects the ID", text)
		}
	}
}
