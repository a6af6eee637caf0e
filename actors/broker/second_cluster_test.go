package broker_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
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

func TestEstablishedClusterIgnoresCallAsMember(t *testing.T) {
	c := newConfig(1, t.TempDir())
	b := startBroker(t, c)
	waitReady(t, b)
	stopBrokers(t, b)

	b = startCalledBroker(t, c)
	defer stopBrokers(t, b)
	waitReady(t, b)
}
