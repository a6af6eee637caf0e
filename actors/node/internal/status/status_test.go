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

func (stubListeners) CheckCertificateHost(string, string) error { return nil }

func (stubListeners) CheckUsersFiles() []error { return nil }

func newJoinedObserver() *Observer {
	o := newTestObserver(actors.Goroutines{}, funcTransport{}, stubDeps{})
	joined := make(chan struct{})
	close(joined)
	o.Ready = joined
	return o
}

type stubStartupFile struct {
	rejection error
	failure   string
}

func (f stubStartupFile) CheckAdmission() error { return f.rejection }
func (f stubStartupFile) Failure() string       { return f.failure }

func TestRejectedClientsFailReadinessAndAreReported(t *testing.T) {
	pending := errors.New("pending")
	for name, test := range map[string]struct {
		inject            func(*Observer)
		readiness, detail string
		rejection         nodehealth.Rejection
	}{
		"suspended listener": {
			inject:    func(o *Observer) { o.Listeners = stubListeners{errors.New("suspended")} },
			readiness: "suspended", detail: "suspended", rejection: nodehealth.RejectsSome,
		},
		"pending file": {
			inject:    func(o *Observer) { o.StartupFile = stubStartupFile{rejection: pending} },
			readiness: "pending", detail: "pending", rejection: nodehealth.RejectsAll,
		},
		"rejected file": {
			inject:    func(o *Observer) { o.StartupFile = stubStartupFile{rejection: pending, failure: "bad topic"} },
			readiness: "pending", detail: "pending; bad topic", rejection: nodehealth.RejectsAll,
		},
		"listeners not started": {
			inject:    func(o *Observer) { o.Ready = nil },
			readiness: "not a member of the cluster yet", detail: "not a member of the cluster yet",
		},
	} {
		o := newJoinedObserver()
		test.inject(o)

		if got := fmt.Sprint(o.CheckReady()); got != test.readiness {
			t.Errorf("%s: got readiness %q, want %q", name, got, test.readiness)
		}
		want := clusterhealth.Condition{Kind: clusterhealth.RejectingClients, Detail: test.detail}
		if got := o.nodeConditions(); len(got) != 1 || got[0] != want {
			t.Errorf("%s: got conditions %v, want %v", name, got, want)
		}
		if got := o.Rejection(); got != test.rejection {
			t.Errorf("%s: got rejection %d, want %d", name, got, test.rejection)
		}
	}
}

func TestFailedStartupFileIsReportedWhileNodeServes(t *testing.T) {
	o := newJoinedObserver()
	o.StartupFile = stubStartupFile{failure: "bad topic"}

	want := clusterhealth.Condition{Kind: clusterhealth.StartupFileFailed, Detail: "bad topic"}
	if got := o.nodeConditions(); len(got) != 1 || got[0] != want {
		t.Errorf("got conditions %v, want %v", got, want)
	}
	if o.Rejection() != nodehealth.RejectsNone {
		t.Error("the node yields its leaderships although it serves clients")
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
