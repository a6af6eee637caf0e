package troupetest

import (
	"context"
	"fmt"
	"os"
	"runtime/pprof"
	"slices"
	"strings"
	"time"
)

// CheckNoLeaks ends the cluster as Close does, and fails the test if anything is left of it: if a
// broker still holds requests, fetches or memory for clients when all clients are gone, or if a
// goroutine of the brokers outlives them. Clients that the cluster has not made are to be closed
// before. Other tests may run meanwhile: only the goroutines of this cluster count.
func (c *Cluster) CheckNoLeaks() {
	c.t.Helper()
	c.clients.close()
	c.checkGivenBack()
	c.Close()
	if left := c.remains(c.goroutines); left != "" {
		c.t.Errorf("troupetest: goroutines have outlived the cluster:\n%s", left)
	}
}

// audited has every cluster look, when it is closed, whether its brokers have given back all that
// they took for clients. It is how Troupe's own tests ask that of all their clusters.
var audited = os.Getenv("TROUPETEST_LEDGER") == "1"

// audit looks, if all clusters are to.
func (c *Cluster) audit() {
	c.t.Helper()
	if audited && !c.t.Failed() {
		c.checkGivenBack()
	}
}

// checkGivenBack fails the test if a broker that runs has something in flight and no client. Where
// one of the test's functions sleeps over a request, that request is.
func (c *Cluster) checkGivenBack() {
	c.t.Helper()
	if c.controls.asleep.Load() > 0 {
		return
	}
	for _, m := range c.nodes {
		if m.broker == nil || m.gate.isShut() {
			continue
		}
		if left := c.remains(m.inFlight); left != "" {
			c.t.Errorf("troupetest: node %d has something in flight, and no client: %s", m.id, left)
		}
	}
}

// inFlight is what a broker holds for clients.
func (m *member) inFlight() string { return m.broker.Node().Ledger().Read().Outstanding() }

// goneWithin is how long what is about to end may need for that, on a busy machine.
const goneWithin = 60 * time.Second

// remains is what is still left when it has had its time, empty as soon as nothing is.
func (c *Cluster) remains(left func() string) string {
	for until := time.Now().Add(c.options.goneWithin); ; <-time.After(look) {
		if still := left(); still == "" || time.Now().After(until) {
			return still
		}
	}
}

// labelKey is that of the profiler's label by which the goroutines of a cluster are known: a
// goroutine has the labels of the one that started it.
const labelKey = "troupetest"

func (c *Cluster) label() string { return fmt.Sprintf("%p", c) }

// labelled calls a function whose goroutines are the cluster's.
func (c *Cluster) labelled(f func()) {
	pprof.Do(context.Background(), pprof.Labels(labelKey, c.label()), func(context.Context) { f() })
}

// goroutines are the stacks of those that are the cluster's.
func (c *Cluster) goroutines() string {
	var all strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&all, 1) // a Builder takes everything
	own := fmt.Sprintf("%q:%q", labelKey, c.label())
	stacks := slices.DeleteFunc(strings.Split(all.String(), "\n\n"), func(s string) bool { return !strings.Contains(s, own) })
	return strings.Join(stacks, "\n\n")
}
