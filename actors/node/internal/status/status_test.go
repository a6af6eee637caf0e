package status

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type stubListeners struct{ err error }

func (l stubListeners) CheckListeners() error { return l.err }

func newJoinedObserver() *Observer {
	o := newTestObserver(actors.Goroutines{}, funcTransport{}, stubDeps{})
	joined := make(chan struct{})
	close(joined)
	o.Ready = joined
	return o
}

func TestSuspendedListenerFailsReadinessAndIsReported(t *testing.T) {
	o, suspended := newJoinedObserver(), errors.New("suspended")
	o.Listeners = stubListeners{suspended}
	if err := o.CheckReady(); !errors.Is(err, suspended) {
		t.Errorf("got readiness %v, want %v", err, suspended)
	}
	if got := o.nodeConditions(); len(got) != 1 || got[0].Phase != clusterhealth.RejectingConns {
		t.Errorf("got conditions %v, want the suspended listener", got)
	}
}

func TestReadinessWaitsForRebuild(t *testing.T) {
	o := newJoinedObserver()
	check := func(situation string, want bool, local metadata.Replica, leaving ...metadata.Replica) {
		t.Helper()
		p := &metadata.Partition{Replicas: []metadata.Replica{local, {Node: 2}, {Node: 3}}, Leaving: leaving}
		o.nodeCtx.SetImage(&metadata.Image{
			Nodes:  map[metadata.NodeID]*metadata.Node{1: {Incarnation: 2}, 2: {}, 3: {}, 4: {}},
			Topics: map[string]*metadata.Topic{"t": {Partitions: []*metadata.Partition{p}}},
		})
		if err := o.CheckReady(); strings.Contains(fmt.Sprint(err), "not rebuilt") != want {
			t.Errorf("%s: got readiness %v, want rebuilding=%t", situation, err, want)
		}
	}
	lost := metadata.Replica{Node: 1, Incarnation: 1, Lost: true}
	pending := metadata.Replica{Node: 1, Incarnation: 2, Pending: true}
	check("before the replacement is assigned", true, metadata.Replica{Node: 1, Incarnation: 1})
	check("during the copy", true, pending, lost)
	o.nodeCtx.SetHealth(nodehealth.HealthyView(1, 2))
	check("without a quorum", false, pending, lost)
	o.nodeCtx.SetHealth(nodehealth.HealthyView(1, 2, 3))
	check("after the quorum has returned", true, pending, lost)
	check("during an ordinary move", false, pending, metadata.Replica{Node: 4})
	check("during a later repair", false, pending, lost)
}
