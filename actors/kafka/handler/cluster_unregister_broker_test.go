package handler

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func (f *fakeCluster) CheckDecommission(n metadata.NodeID) error {
	return supervisor.CheckDecommission(f.Image(), f.Alive, n)
}

func TestUnregisterBrokerRequiresLiveMetadataMajority(t *testing.T) {
	c := newFakeCluster(t, 3)
	deletion := metadata.Command{DeleteTopic: &metadata.DeleteTopic{ID: c.Image().Topics["t"].ID}}
	if err := submitCommand(t.Context(), c, deletion); err != nil {
		t.Fatalf("delete the topic that needs three nodes: %v", err)
	}
	c.down = []metadata.NodeID{3}
	unregister := func(id int32) error {
		request := &kmsg.UnregisterBrokerRequest{BrokerID: id}
		return kerr.ErrorForCode(callHandler[*kmsg.UnregisterBrokerResponse](t, c, unregisterBroker, request).ErrorCode)
	}

	if err := unregister(2); !errors.Is(err, kerr.InvalidRequest) {
		t.Errorf("running node: got error %v, want INVALID_REQUEST", err)
	}
	if err := unregister(3); err != nil {
		t.Errorf("dead node: got error %v, want success", err)
	}
}
