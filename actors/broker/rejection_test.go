package broker_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// switchedFile is a startup file that a test can make pending.
type switchedFile struct{ pending atomic.Bool }

func (*switchedFile) Failure() string { return "" }

func (*switchedFile) IsTopicPending(string) bool { return false }

func (f *switchedFile) CheckAdmission() error {
	if f.pending.Load() {
		return errors.New("the file is pending")
	}
	return nil
}

func TestNodeThatRejectsClientsIsReportedAndYieldsLeadership(t *testing.T) {
	longtest.Require(t)

	var brokers []*broker.Broker
	var files [3]switchedFile
	network := transport.NewNetwork()
	for id := range metadata.NodeID(3) {
		c := newMemberConfig(t, id+1, 3, hooks.InMemory(memory.New()), network)
		hooksOf(&c).StartupFile = &files[id]
		brokers = append(brokers, startBroker(t, c))
	}
	defer killBrokers(t, brokers...)
	waitReady(t, brokers...)
	produceAndConsume(t, brokers...)

	partition := hooks.Node(brokers[0]).Image().Partition("t", 0)
	preferred := partition.Replicas[0].Node
	rejecting, peer := brokers[preferred-1], hooks.Node(brokers[preferred%3])
	awaitLeader := func(description string, wantPreferred bool) {
		t.Helper()
		polltest.Until(t, description, func() bool {
			leader := peer.Leadership(partition.RaftGroup)
			return leader.Known && (leader.Node == preferred) == wantPreferred
		})
	}
	awaitLeader("the preferred replica leads", true)

	files[preferred-1].pending.Store(true)
	awaitLeader("another replica leads", false)
	polltest.Until(t, "status reports only the rejection", func() bool {
		status := peer.Health(t.Context())
		problems := slices.DeleteFunc(status.Problems, clusterhealth.Problem.Harmless)
		return len(problems) == 1 && problems[0].Kind == clusterhealth.RejectingClients && problems[0].Node == preferred
	})
	if rejecting.CheckReady() == nil {
		t.Error("the node is ready although it rejects clients")
	}
	if len(peer.StopBlockers(t.Context(), peer.Self())) == 0 {
		t.Error("a second node may be stopped")
	}

	files[preferred-1].pending.Store(false)
	awaitLeader("leadership returns", true)
	polltest.Until(t, "the cluster is healthy", func() bool { return peer.Health(t.Context()).Healthy })
}
