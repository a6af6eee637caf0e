package broker_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startEmptyMember starts an initial member on a new store. racks has one character per member.
func startEmptyMember(t *testing.T, id int, racks string, network *transport.Network) *broker.Broker {
	c := newMemberConfig(t, metadata.NodeID(id), len(racks), hooks.InMemory(memory.New()), network)
	c.Rack = racks[id-1 : id]
	b := startBroker(t, c)
	t.Cleanup(func() { killBrokers(t, b) })
	return b
}

func startClusterInRacks(t *testing.T, racks string, network *transport.Network) (brokers []*broker.Broker) {
	for i := range racks {
		brokers = append(brokers, startEmptyMember(t, i+1, racks, network))
	}
	waitReady(t, brokers...)
	awaitMetadata(t, brokers...) // A node can be ready before it knows the other nodes.
	return brokers
}

func killBrokers(t *testing.T, brokers ...*broker.Broker) {
	ctx, cancel := context.WithTimeout(context.Background(), polltest.HangTimeout)
	defer cancel()
	for _, b := range brokers {
		if err := b.Kill(ctx); err != nil {
			t.Error(err)
		}
	}
}

func TestStatusNamesEmptyDisks(t *testing.T) {
	network := transport.NewNetwork()
	brokers := startClusterInRacks(t, "aaa", network)
	killBrokers(t, brokers[1:]...)
	startEmptyMember(t, 2, "aaa", network)
	startEmptyMember(t, 3, "aaa", network)
	var findings []diagnosis.Finding
	polltest.Until(t, "the status names both disks", func() bool {
		findings = hooks.Node(brokers[0]).Health(t.Context()).Findings
		return strings.Count(fmt.Sprint(findings), "is running with an empty or rolled-back data directory") == 2
	})
	text := fmt.Sprint(findings)
	if findings[0].Code != diagnosis.QuorumLost || !strings.Contains(text, `--lost "2,3"`) ||
		strings.Contains(text, "election") || strings.Contains(text, "CPU") {
		t.Errorf("got %s, want quorum loss as the only explanation", text)
	}
}

func TestMetadataSurvivesLossOfRackWithLowestIDs(t *testing.T) {
	longtest.Require(t)
	brokers := startClusterInRacks(t, "aaabbc", transport.NewNetwork())
	polltest.Until(t, "no quorum depends on one rack", func() bool {
		return !slices.ContainsFunc(hooks.Node(brokers[5]).Health(t.Context()).Problems,
			func(p clusterhealth.Problem) bool {
				return p.Kind == clusterhealth.RackQuorum || p.Kind == clusterhealth.Moving
			})
	})
	killBrokers(t, brokers[:3]...)
	for _, b := range brokers[3:] {
		polltest.Until(t, "a survivor leads the metadata", func() bool {
			return hooks.Node(b).MetaLeader() > 3 && b.CheckReady() == nil
		})
	}
	produceAndConsume(t, brokers[3:]...)
}
