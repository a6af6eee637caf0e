package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/cmd/troupe/cli/apply"
)

const (
	shutdownTimeout = 15 * time.Second
	// minRestartDelay doubles each time a node exits soon after starting.
	minRestartDelay    = 2 * time.Second
	maxRestartDelay    = 30 * time.Second // upper bound of the restart backoff
	backoffResetUptime = 10 * time.Second // uptime after which the backoff is reset
)

// cluster supervises the node processes. Its mutable state is owned by the goroutine of Run.
type cluster struct {
	options    Options
	file       *apply.StartupFile // nil without Options.File
	nodes      []Node
	out        *logMux
	died       chan *nodeProcess
	restartDue chan Node
	children   map[int]*nodeProcess // by node ID
	ready      bool
	stopDemo   func()
	backoffs   map[int]restartBackoff // by node ID
	down       map[int]bool           // nodes that must not restart automatically
	blocked    blockedPeers
	pushMu     sync.Mutex // serializes pushBlockedPeers so that the latest update arrives last

	context  context.Context
	requests chan func()   // functions to execute on the event loop
	done     chan struct{} // closed when the event loop exits
}

// restartBackoff records a node's latest automatic restart.
type restartBackoff struct {
	startedAt time.Time
	delay     time.Duration // delay that preceded the restart
}

// nextDelay returns the restart delay for a node that exited at now.
func (r restartBackoff) nextDelay(now time.Time) time.Duration {
	if r.delay == 0 || now.Sub(r.startedAt) >= backoffResetUptime {
		return minRestartDelay
	}
	return min(2*r.delay, maxRestartDelay)
}

// Run runs the cluster until it receives a signal or ctx is canceled. The first signal stops the
// nodes gracefully and the second kills them. Once the cluster is ready, crashed nodes restart
// automatically so that users can experiment with kill -9. An exit before that point makes Run
// fail.
func Run(ctx context.Context, o Options, signals <-chan os.Signal) error {
	if o.Nodes < 1 {
		return fmt.Errorf("invalid node count %d: must be at least 1", o.Nodes)
	}

	nodes := o.nodeConfigs()
	err := checkPortRange(nodes)
	if err == nil {
		err = checkPortsFree(nodes)
	}
	if err != nil {
		return err
	}

	c := &cluster{
		options:    o,
		nodes:      nodes,
		blocked:    blockedPeers{},
		out:        &logMux{w: o.Out, color: o.Color, file: o.LogFile},
		died:       make(chan *nodeProcess, len(nodes)),
		restartDue: make(chan Node, len(nodes)),
		children:   map[int]*nodeProcess{},
		backoffs:   map[int]restartBackoff{},
		down:       map[int]bool{},
		stopDemo:   func() {},
		context:    ctx,
		requests:   make(chan func()),
		done:       make(chan struct{}),
	}
	if err := c.loadFile(); err != nil {
		return err
	}

	defer c.killAll()
	defer close(c.done)
	defer func() { c.stopDemo() }()
	return c.run(nodes, signals)
}

// run starts the nodes and runs the event loop.
func (c *cluster) run(nodes []Node, signals <-chan os.Signal) error {
	begin := time.Now()
	for _, n := range nodes {
		if err := c.startNode(n); err != nil {
			return err
		}
	}

	closeServer, err := c.serveFaultAPI(nodes)
	if err != nil {
		return err
	}
	defer closeServer()

	ready := make(chan error, 1)
	go func() { ready <- c.prepare(nodes) }()

	for {
		var err error
		select {
		case err = <-ready:
			if err == nil {
				c.ready = true
				if c.options.Demo {
					c.stopDemo = c.startDemo()
				}
				err = c.announceReady(nodes, time.Since(begin))
			}
		case dead := <-c.died:
			err = c.handleExit(dead)
		case n := <-c.restartDue:
			c.autoRestart(n)
		case f := <-c.requests:
			f()
		case <-c.context.Done():
			return c.stopAll(signals)
		case <-signals:
			return c.stopAll(signals)
		}
		if err != nil {
			return err
		}
	}
}

func (c *cluster) startNode(n Node) error {
	n.BlockedPeers = c.blocked.forNode(n)
	if c.file != nil && !c.ready {
		n.pendingFile = c.file.Digest()
	}

	started, err := startProcess(c.options, n, c.out, c.died)
	if err == nil {
		c.children[n.ID] = started
	}
	return err
}

// autoRestart restarts a crashed node. On failure, it reports the error and schedules a retry.
func (c *cluster) autoRestart(n Node) {
	if c.down[n.ID] || !c.children[n.ID].hasExited() {
		return // The node was stopped or restarted through the fault API.
	}

	r := c.backoffs[n.ID]
	r.startedAt = time.Now()
	c.backoffs[n.ID] = r
	if err := c.startNode(n); err != nil {
		c.scheduleRestart(n, fmt.Sprintf("node %d could not be started (%v)", n.ID, err))
	}
}

// handleExit schedules a restart after an unexpected exit, or returns an error during cluster
// startup.
func (c *cluster) handleExit(dead *nodeProcess) error {
	if !c.ready {
		return dead.exitError()
	}
	c.scheduleRestart(dead.node, fmt.Sprintf("node %d exited unexpectedly (%s)", dead.node.ID, dead.exitStatus()))
	return nil
}

// scheduleRestart prints reason and restarts n after its backoff delay.
func (c *cluster) scheduleRestart(n Node, reason string) {
	delay := c.backoffs[n.ID].nextDelay(time.Now())
	c.backoffs[n.ID] = restartBackoff{startedAt: time.Now(), delay: delay}
	c.out.print(fmt.Sprintf("%s; restarting in %s\n", reason, delay))
	time.AfterFunc(delay, func() { c.restartDue <- n })
}

// stopAll stops the nodes gracefully. It returns an error on a second signal or a timeout, after
// which Run kills them.
func (c *cluster) stopAll(signals <-chan os.Signal) error {
	c.out.print("stopping: transferring partition leadership\n")
	c.stopDemo()

	var stopped sync.WaitGroup
	for _, child := range c.children {
		child.terminate()
		stopped.Go(func() { <-child.exited })
	}
	all := make(chan struct{})
	go func() { stopped.Wait(); close(all) }()

	select {
	case <-all:
		return nil
	case <-signals:
		return errors.New("shutdown forced by a second signal")
	case <-time.After(shutdownTimeout):
		return fmt.Errorf("not all nodes stopped within %s; the remaining nodes were killed", shutdownTimeout)
	}
}

// killAll kills the remaining processes and waits for them to exit.
func (c *cluster) killAll() {
	for _, child := range c.children {
		child.kill()
	}
}
