package troupetest

import (
	"context"
	"log/slog"
	"runtime/pprof"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/logqueue"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
)

// testNode holds the state of one broker across restarts.
type testNode struct {
	id             int
	env            node.Env // storage and server, with fault injection
	dir            string
	store          *memory.Store // nil if the data is on disk
	gate           pauseGate
	faults         faultinject.Faults
	clock          adjustableClock
	expectFatal    atomic.Bool // set during PowerLoss
	log            *logTail
	address        string          // client address; empty before the first start
	extraAddresses []string        // addresses of options.listeners, in order
	registryURL    string          // empty before the first start, or without a registry
	broker         *broker.Broker  // nil while stopped
	image          *metadata.Image // metadata at the last shutdown
	status         nodeStatus      // captured by Close
}

func (c *Cluster) newTestNode(id int) *testNode {
	c.t.Helper()
	n := &testNode{
		id:     id,
		dir:    c.t.TempDir(),
		log:    &logTail{},
		faults: faultinject.Faults{Drops: &c.drops, ExemptClientID: internalClientID},
		clock: adjustableClock{
			runCallback: c.runWithLabel,
			advanced:    -startupClockLag,
			timers:      map[*clockTimer]struct{}{},
		},
	}

	if name := c.options.kafkaVersion; name != "" {
		var err error
		if n.faults.Release, err = faultinject.ParseRelease(name); err != nil {
			c.t.Fatalf("troupetest: set the Kafka version of node %d: %v", n.id, err)
		}
	}

	n.env, n.store = newStorageEnv(c.options.onDisk)
	n.env.Runtime = &n.clock
	n.env = c.controls.wrapEnv(n.faults.WrapEnv(withPauseGate(n.env, &n.gate)), id)
	return n
}

// brokerMemoryBytes is each broker's memory budget for requests and caches. Tests normally use far
// less.
const brokerMemoryBytes = 256 << 20

// brokerDisk reserves no space, so that tests run on small disks. It disables the tasks that would make
// a test depend on the speed of the disk or on background scans.
var brokerDisk = broker.Disk{
	MinFreeBytes: faultinject.Watermarks.FreeBytes, MinFreePercent: broker.Disabled, BallastBytes: broker.Disabled,
	SlowSyncThreshold: broker.Disabled, ErasureDeadline: broker.Disabled,
	ScrubInterval: broker.Disabled, ScrubBytesPerSecond: broker.Disabled,
}

// brokerConfig returns the node's configuration, reusing its previous addresses.
func (c *Cluster) brokerConfig(n *testNode) broker.Config {
	listen := n.address
	if listen == "" {
		listen = "127.0.0.1:0"
	}
	listeners := []broker.Listener{{Name: "PLAINTEXT", Listen: listen}}
	for i, name := range c.options.listeners {
		l := broker.Listener{Name: name, Listen: "127.0.0.1:0"}
		if n.extraAddresses != nil {
			l.Listen = n.extraAddresses[i]
		}
		listeners = append(listeners, l)
	}

	registry := c.options.registry
	if on := c.options.registryOn; on != nil && !slices.Contains(on, n.id) {
		registry = nil
	} else if n.registryURL != "" {
		registry = new(*registry)
		registry.Listen = strings.TrimPrefix(n.registryURL, "http://")
	}

	id := metadata.NodeID(n.id)
	env, err := faultinject.DelayIfSelected(*hooks.WithNetwork(&n.env, c.network, id), id)
	if err != nil {
		c.t.Fatalf("troupetest: configure node %d: %v", n.id, err)
	}

	log := slog.NewTextHandler(n.log, nil)
	return broker.Config{
		NodeID:      int32(n.id),
		DataDir:     n.dir,
		Peers:       c.peers,
		Settings:    c.options.settings,
		MemoryLimit: brokerMemoryBytes,
		Listeners:   listeners,
		Insecure:    true, // Control and Bulk are unset, because peers use an in-process network.
		Disk:        brokerDisk,
		Logger:      slog.New(log),
		Internal: &hooks.Options{
			Env: &env, Version: "troupetest",
			// The log is in memory and bypasses this queue, so that Cluster.Log is always current.
			LogQueue: logqueue.New(log, nil),
			Registry: registry,
		},
		OnFatal: func(err error) {
			if !n.expectFatal.Load() {
				c.t.Errorf("troupetest: fatal error on node %d: %v", n.id, err)
			}
		},
	}
}

// startNode starts the node's broker. It retries on a restart, because another socket may briefly
// occupy the previous port.
func (c *Cluster) startNode(n *testNode) {
	c.t.Helper()
	for deadline := time.Now().Add(operationTimeout); ; <-time.After(10 * time.Millisecond) {
		var b *broker.Broker
		var err error
		pprof.Do(c.t.Context(), pprof.Labels(labelKey, c.pprofLabel()), func(ctx context.Context) {
			b, err = broker.Start(ctx, c.brokerConfig(n))
		})
		if err == nil {
			n.broker = b
			n.address = b.Addresses().Kafka[0].Advertised
			n.registryURL = b.Addresses().RegistryURL
			n.status = nodeStatus{}
			n.extraAddresses = nil
			for _, l := range b.Addresses().Kafka[1:] {
				n.extraAddresses = append(n.extraAddresses, l.Advertised)
			}
			return
		}

		if n.address == "" || time.Now().After(deadline) {
			c.t.Fatalf("troupetest: failed to start node %d: %v", n.id, err)
		}
	}
}

// awaitReady waits until a broker serves clients.
func (c *Cluster) awaitReady(n *testNode) {
	c.t.Helper()
	select {
	case <-n.broker.Ready():
	case <-n.broker.Done():
		c.t.Fatalf("troupetest: node %d stopped before becoming ready: %v", n.id, n.broker.Err())
	case <-time.After(operationTimeout):
		c.t.Fatalf("troupetest: timed out waiting for node %d to become ready: %v", n.id, n.broker.CheckReady())
	}
}
