//go:build qualify && linux

package qualify

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// fault is a failure or an operation. inject returns after the fault has ended.
type fault struct {
	name   string
	inject func()
}

// injector applies one fault at a time to a workload.
type injector struct {
	*workload
	standby *site
	random  *rand.Rand
	pending []fault  // remainder of a random permutation of all fault types
	details []string // targets and duration of the current fault
}

// injectFaults runs the fault schedule. Node 1 of each cluster is not restarted before the rolling
// restart, because that would hide a leak.
func injectFaults(w *workload, standby *site) {
	in := &injector{workload: w, standby: standby, random: rand.New(rand.NewPCG(*seed, 0))}
	start := time.Now()
	w.r.report.faultsStart = start
	w.r.logEvent("all applications are running")
	in.applyRandomUntil(start.Add(*duration / 2))
	in.apply(fault{"replace a node", in.replaceNode})
	in.applyRandomUntil(start.Add(*duration * 95 / 100))
	in.apply(fault{"rolling restart", in.rollingRestart})
	in.apply(fault{"kill all nodes", func() { in.kill(in.Nodes...) }})
	in.applyRandomUntil(start.Add(*duration))
}

func (in *injector) randomFaults() []fault {
	return []fault{
		{"kill a node", func() { in.kill(in.pickRestartable(in.site)) }},
		{"kill a majority", func() { in.kill(in.Nodes[1:]...) }},
		{"kill a standby node", func() { in.kill(in.pickRestartable(in.standby)) }},
		{"pause a node", func() { in.pause(in.Nodes[in.random.IntN(nodes)]) }},
		{"pause the metadata leader", func() { in.pause(in.Controller()) }},
		{"bucket outage", func() {
			in.setBucketAvailable(false)
			in.hold()
			in.setBucketAvailable(true)
		}},
		{"kill the Connect worker", func() {
			in.pipeline.connect.stop(syscall.SIGKILL)
			in.pipeline.startConnect()
		}},
		{"kill the Streams application", func() {
			in.pipeline.streams.stop(syscall.SIGKILL)
			in.pipeline.startStreams()
		}},
	}
}

func (in *injector) applyRandomUntil(end time.Time) {
	for time.Now().Before(end) {
		if len(in.pending) == 0 {
			all := in.randomFaults()
			in.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			in.pending = all
		}
		in.apply(in.pending[0])
		in.pending = in.pending[1:]
	}
}

// apply injects a fault and then verifies that all applications and features work.
func (in *injector) apply(f fault) {
	start := time.Now()
	in.details = nil
	in.r.report.activeFault = f.name
	in.r.report.faults[f.name]++
	f.inject()
	ended := time.Now()
	in.awaitProgress()
	in.awaitMirror()
	in.awaitHealthy()
	in.standby.awaitHealthy()
	in.r.logEvent("%s; recovered in %v",
		strings.Join(append([]string{f.name}, in.details...), ", "), time.Since(ended).Round(time.Second))
	in.checkRejections()
	in.readRemote()
	in.runFor(*faultInterval - time.Since(start))
	in.sampleResources()
	in.standby.sampleResources()
	in.r.report.activeFault, in.r.report.faultsDuration = "", time.Since(in.r.report.faultsStart)
}

// awaitMirror waits until the standby has the records that the primary has now.
func (in *injector) awaitMirror() {
	for p := range int32(partitions) {
		in.awaitAbove("the mirror", func() int64 { return in.standby.EndOffset(eventsTopic, p) },
			in.EndOffset(eventsTopic, p)-1)
	}
}

// runFor lets the workload run for d, during which the applications must not exit.
func (in *injector) runFor(d time.Duration) {
	polltest.Consistently(in.r, d, "run the applications", func(context.Context) error {
		in.pipeline.connect.requireRunning()
		in.pipeline.streams.requireRunning()
		return nil
	})
}

// hold maintains the current fault for a random time, which can exceed the session and transaction
// timeouts.
func (in *injector) hold() {
	d := time.Duration(2+in.random.IntN(14)) * time.Second
	in.details = append(in.details, d.String())
	in.runFor(d)
}

func (in *injector) pickRestartable(s *site) *cluster.Node { return s.Nodes[1+in.random.IntN(nodes-1)] }

func (in *injector) addTarget(n *cluster.Node) {
	in.details = append(in.details, fmt.Sprint("node ", n.ID))
}

func (in *injector) kill(targets ...*cluster.Node) {
	for _, n := range targets {
		in.addTarget(n)
		n.Kill()
	}
	in.hold()
	for _, n := range targets {
		n.Start()
	}
	for _, n := range targets {
		in.r.await("restart a node", n.Ready)
	}
}

func (in *injector) pause(n *cluster.Node) {
	in.addTarget(n)
	n.Pause()
	defer n.Resume()
	in.hold()
}

func (in *injector) replaceNode() {
	n := in.pickRestartable(in.site)
	in.addTarget(n)
	n.Kill()
	n.Wipe()
	in.awaitProgress() // two nodes must be sufficient
	in.admin("cluster", "replace", fmt.Sprint(n.ID), "--yes")
	n.Start()
	in.r.await("start the replacement", n.Ready)
}

func (in *injector) rollingRestart() {
	for _, n := range in.Nodes {
		in.admin("cluster", "can-restart", fmt.Sprint(n.ID))
		n.Stop()
		n.Start()
		in.r.await("restart a node", n.Ready)
	}
}
