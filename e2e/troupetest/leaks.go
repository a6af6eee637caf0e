package troupetest

import (
	"context"
	"fmt"
	"os"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
)

// CheckNoLeaks closes the cluster and fails the test if a broker retains requests, fetches or
// memory after all clients have disconnected, or if a broker goroutine outlives the cluster. First
// close any clients that the cluster did not create. Only this cluster's goroutines are checked, so
// other tests can run in parallel.
func (c *Cluster) CheckNoLeaks() {
	c.t.Helper()
	c.clients.closeAll()
	c.checkNothingInFlight()

	c.Close()
	if leaked := c.pollUntilEmpty(c.goroutineStacks); leaked != "" {
		c.t.Errorf("troupetest: goroutines leaked after cluster shutdown:\n%s", leaked)
	}
}

// checkInFlightOnClose enables the in-flight resource check in every Close. Troupe's own test suite
// sets it.
var checkInFlightOnClose = os.Getenv("TROUPETEST_CHECK_LEAKS") == "1"

// maybeCheckInFlight runs the in-flight check if it is enabled and the test has not failed.
func (c *Cluster) maybeCheckInFlight() {
	c.t.Helper()
	if checkInFlightOnClose && !c.t.Failed() {
		c.checkNothingInFlight()
	}
}

// checkNothingInFlight fails the test if a running broker still holds client resources. It is
// skipped while a control function sleeps, because that request is legitimately in flight.
func (c *Cluster) checkNothingInFlight() {
	c.t.Helper()
	if c.controls.sleeping.Load() > 0 {
		return
	}

	for _, n := range c.nodes {
		if n.broker == nil || n.gate.isPaused() {
			continue
		}
		if leaked := c.pollUntilEmpty(n.describeInFlight); leaked != "" {
			c.t.Errorf("troupetest: node %d has in-flight resources after all clients closed: %s", n.id, leaked)
		}
	}
}

// describeInFlight formats the broker's nonzero in-flight counters.
func (n *testNode) describeInFlight() string {
	return hooks.Node(n.broker).InFlight().Read().Outstanding()
}

// defaultLeakTimeout is the time allowed for releasing resources on a busy machine.
const defaultLeakTimeout = 60 * time.Second

// pollUntilEmpty calls describe until it returns "" or the leak timeout expires, and returns the
// last result.
func (c *Cluster) pollUntilEmpty(describe func() string) string {
	for deadline := time.Now().Add(c.options.leakTimeout); ; <-time.After(pollInterval) {
		if remaining := describe(); remaining == "" || time.Now().After(deadline) {
			return remaining
		}
	}
}

// labelKey is the pprof label that identifies a cluster's goroutines. Goroutines inherit their
// parent's labels.
const labelKey = "troupetest"

func (c *Cluster) pprofLabel() string { return fmt.Sprintf("%p", c) }

// runWithLabel calls f with the cluster's pprof label.
func (c *Cluster) runWithLabel(f func()) {
	pprof.Do(context.Background(), pprof.Labels(labelKey, c.pprofLabel()), func(context.Context) { f() })
}

// goroutineStacks returns the stacks of the goroutines with the cluster's label.
func (c *Cluster) goroutineStacks() string {
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // writes to a Builder cannot fail

	label := fmt.Sprintf("%q:%q", labelKey, c.pprofLabel())
	stacks := slices.DeleteFunc(strings.Split(profile.String(), "\n\n"), func(s string) bool {
		return !strings.Contains(s, label)
	})
	return strings.Join(stacks, "\n\n")
}
