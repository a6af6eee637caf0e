package broker_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// pingOnlyReceiver is the receiver of a transport that only exchanges pings.
type pingOnlyReceiver struct{ transport.Receiver }

func (pingOnlyReceiver) OnPeerStateChange(metadata.NodeID, bool) {}

// calledTransport is pinged by node 2 of another cluster before its Start returns, so that the call
// arrives in time on a machine of any speed.
type calledTransport struct {
	transport.Transport
	t *testing.T
}

func (c calledTransport) Start(r transport.Receiver) error {
	caller, err := transport.New(transport.Options{Self: 2, Listen: freePorts, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	c.t.Cleanup(caller.Stop)
	if err := caller.Start(pingOnlyReceiver{}); err != nil {
		return err
	}
	if err := c.Transport.Start(r); err != nil {
		return err
	}

	_, address := c.Addresses()
	caller.SetPeer(1, address)
	polltest.Until(c.t, "the node responds to the ping", func() bool { return caller.Up(1) })
	return nil
}

var freePorts = transport.Address{Control: "127.0.0.1:0", Bulk: "127.0.0.1:0"}

// startCalledBroker starts a broker that another cluster calls as its member 1.
func startCalledBroker(t *testing.T, c broker.Config) *broker.Broker {
	t.Helper()
	c.Control.Listen = "127.0.0.1:9093" // Only a node with a fixed port listens. This port is never bound.
	env := node.DefaultEnv()
	env.Transport = func(o transport.Options) (transport.Transport, error) {
		o.Listen = freePorts
		tr, err := transport.New(o)
		return calledTransport{Transport: tr, t: t}, err
	}
	hooksOf(&c).Env = &env

	b, err := broker.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestBootstrapRefusedWhenCalledAsMember(t *testing.T) {
	// A secured single node otherwise rejects peer connections.
	for _, listener := range []string{"PLAINTEXT", "SASL_PLAINTEXT"} {
		t.Run(listener, func(t *testing.T) {
			c := newConfig(1, t.TempDir())
			c.Listeners[0].Name = listener

			// The first refusal leaves a store, which must not count as a cluster after a restart.
			for range 2 {
				b := startCalledBroker(t, c)
				select {
				case <-b.Ready():
					stopBrokers(t, b)
					t.Fatal("the node formed a second cluster")
				case <-b.Done():
				case <-polltest.Context(t).Done():
					t.Fatal("the node neither failed nor became ready")
				}

				if err := b.Err(); err == nil || !strings.Contains(err.Error(), "troupe cluster replace 1") {
					t.Fatalf("got error %v, want the remedy", err)
				}
			}
		})
	}
}

// A new node also pings the nodes in its peers, so a ping alone shows no other cluster.
func TestEstablishedClusterIgnoresPing(t *testing.T) {
	c := newConfig(1, t.TempDir())
	b := startBroker(t, c)
	waitReady(t, b)
	stopBrokers(t, b)

	b = startCalledBroker(t, c)
	defer stopBrokers(t, b)
	waitReady(t, b)
}

// callLog notes whether a node has logged that it ignores a node of another cluster.
type callLog struct{ ignored atomic.Bool }

func (l *callLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "ignoring a call from a node of another cluster") {
		l.ignored.Store(true)
	}
	return len(line), nil
}

// A cluster has grown from node 1. After an outage, node 1 starts first, and without its volume.
func TestSecondClusterStopsWhenOriginalReturns(t *testing.T) {
	start := func(c broker.Config) *broker.Broker {
		t.Helper()
		hooksOf(&c).SkipBootstrapWait = true
		b, err := broker.Start(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}

	firstConfig := newConfig(1, t.TempDir())
	first := start(firstConfig)
	waitReady(t, first)
	firstConfig.Control.Listen = first.Addresses().Control.Advertised

	var joinedConfigs []broker.Config
	var joined []*broker.Broker
	for id := range metadata.NodeID(2) {
		c := newConfig(2+id, t.TempDir())
		c.Join = []string{firstConfig.Control.Listen}
		b := start(c)
		waitReady(t, b)

		c.Control.Listen, c.Bulk.Listen = b.Addresses().Control.Advertised, b.Addresses().Bulk.Advertised
		joinedConfigs = append(joinedConfigs, c)
		joined = append(joined, b)
	}
	polltest.Until(t, "the added nodes can form a quorum", func() bool {
		return len(hooks.Node(first).StopBlockers(t.Context(), 1)) == 0
	})
	awaitMetadata(t, first, joined[0], joined[1])
	killBrokers(t, first, joined[0], joined[1])

	unmountedConfig := firstConfig
	unmountedConfig.DataDir = t.TempDir()
	var calls callLog
	unmountedConfig.Logger = slog.New(slog.NewTextHandler(&calls, nil))
	unmounted := start(unmountedConfig)
	waitReady(t, unmounted)
	produceAndConsume(t, unmounted)

	// Without a quorum, node 2 may be the leftover of a retired cluster.
	joined[0] = start(joinedConfigs[0])
	polltest.Until(t, "the node reacts to the call", func() bool {
		return calls.ignored.Load() || unmounted.Err() != nil
	})
	if err := unmounted.Err(); err != nil {
		stopBrokers(t, joined[0])
		t.Fatalf("a caller without a quorum has stopped the node: %v", err)
	}

	joined[1] = start(joinedConfigs[1])
	select {
	case <-unmounted.Done():
	case <-polltest.Context(t).Done():
		stopBrokers(t, unmounted, joined[0], joined[1])
		t.Fatal("the second cluster is still running")
	}
	killBrokers(t, joined...)
	const remedy = "troupe cluster replace 1"
	if err := unmounted.Err(); err == nil || !strings.Contains(err.Error(), remedy) ||
		!strings.Contains(err.Error(), "if the other cluster is obsolete, stop node") {
		t.Errorf("got error %v, want both remedies", err)
	}

	// A service manager's restart must not serve clients, even if no other node is running.
	if b, err := broker.Start(t.Context(), unmountedConfig); err == nil {
		stopBrokers(t, b)
		t.Fatal("the second cluster started again")
	} else if !strings.Contains(err.Error(), remedy) || !strings.Contains(err.Error(), "SECOND-CLUSTER") {
		t.Errorf("got error %v after the restart, want both remedies", err)
	}

	// The records remain readable.
	if err := os.Remove(filepath.Join(unmountedConfig.DataDir, "SECOND-CLUSTER")); err != nil {
		t.Fatal(err)
	}
	reader := start(newConfig(1, unmountedConfig.DataDir))
	defer stopBrokers(t, reader)
	waitReady(t, reader)
	client := newClient(t, reader, kgo.ConsumeTopics("t"))
	defer client.Close()
	if fetched := client.PollRecords(polltest.Context(t), 1); fetched.NumRecords() != 1 {
		t.Errorf("got no record from the second cluster: %v", fetched.Err())
	}
}
