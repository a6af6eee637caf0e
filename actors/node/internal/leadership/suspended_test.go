package leadership

import (
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/nodehealth"
)

func TestSuspendedBalancingIsReported(t *testing.T) {
	for want, preferred := range map[string]nodehealth.Status{
		"node 2, is overloaded":   overloaded,
		"node 2, failed recently": {State: nodehealth.Healthy, HoldDown: time.Minute},
	} {
		mgr, transferred := balance(t, healthy, preferred)
		if got := mgr.SuspendedWork(); transferred || len(got) != 1 || !strings.Contains(got[0].Detail, want) {
			t.Errorf("got %+v and transfer %v, want %q and no transfer", got, transferred, want)
		}
	}
	for _, preferred := range []nodehealth.Status{healthy, {State: nodehealth.Down, HoldDown: time.Minute}} {
		if mgr, _ := balance(t, healthy, preferred); mgr.SuspendedWork() != nil {
			t.Errorf("preferred leader %+v: got %+v, want nothing", preferred, mgr.SuspendedWork())
		}
	}
}
