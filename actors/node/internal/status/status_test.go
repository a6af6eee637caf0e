package status

import (
	"errors"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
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
