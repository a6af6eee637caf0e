package node

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/panics"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// memoryEnv returns an environment without disk storage or peer sockets.
func memoryEnv() Env {
	w := DefaultEnv()
	w.Store = func(Config) (storage.Store, error) { return memory.New(), nil }
	w.Transport = func(o transport.Options) (transport.Transport, error) {
		return transport.NewNetwork().NewTransport(o.Self, o.Fatal), nil
	}
	return w
}

func testConfig(t *testing.T, fatal chan<- error) Config {
	return Config{
		ID: 1, Dir: t.TempDir(), Listeners: []Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}},
		Logger: slog.New(slog.DiscardHandler),
		Fatal: func(err error) {
			select {
			case fatal <- err:
			default:
			}
		},
	}
}

// newUnstartedNode returns a node that sends its fatal errors to fatal if the channel has capacity.
func newUnstartedNode(t *testing.T, w Env, fatal chan<- error) *Node {
	t.Helper()
	n, err := newNode(w, testConfig(t, fatal))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !n.local.nodeCtx.Stopped() {
			_ = n.Stop() // the test has finished
		}
	})
	return n
}

func requirePanicError(t *testing.T, err error, component string) {
	t.Helper()
	if p, ok := errors.AsType[*panics.Error](err); !ok || p.Component != component || p.Value != "injected" {
		t.Errorf("got error %v, want the panic of %s", err, component)
	}
}

// Every task and close function of every component panics in turn.
func TestPanicInAnyComponentStopsNode(t *testing.T) {
	explode := func() { panic("injected") }
	for i, c := range newUnstartedNode(t, memoryEnv(), nil).lifecycle.components {
		injections := map[string]func(*component){"close": func(c *component) {
			original := c.close
			c.close = func() error {
				if original != nil {
					_ = original() // the panic replaces the result
				}
				panic("injected")
			}
		}}
		for j := range c.run {
			injections[fmt.Sprint("run ", j)] = func(c *component) { c.run[j] = explode }
		}
		for j := range c.runAsMember {
			injections[fmt.Sprint("runAsMember ", j)] = func(c *component) { c.runAsMember[j] = explode }
		}
		for name, inject := range injections {
			t.Run(c.name+"/"+name, func(t *testing.T) {
				fatal := make(chan error, 1)
				n := newUnstartedNode(t, memoryEnv(), fatal)
				inject(&n.lifecycle.components[i])
				if err := n.start(); err != nil {
					t.Fatal(err)
				}
				if name == "close" {
					<-n.Ready()
					requirePanicError(t, n.Stop(), c.name)
				} else {
					<-n.local.nodeCtx.Failed
					// A clean stop must not depend on the machine's speed.
					n.lifecycle.closeTimeout = polltest.HangTimeout
					if err := n.Stop(); err != nil {
						t.Error(err)
					}
				}
				requirePanicError(t, <-fatal, c.name)
			})
		}
	}
}

func TestPanicInRPCHandlerStopsNode(t *testing.T) {
	method := rpc.Method[rpc.Empty, rpc.Empty]{Name: "explode", AllowUnverified: true}
	explode := func(metadata.NodeID, rpc.Empty) (rpc.Empty, error) { panic("injected") }
	for component, register := range map[string]func(*rpc.Registry){
		"peer transport": func(r *rpc.Registry) { method.Handle(r, explode) },
		"RPC explode":    func(r *rpc.Registry) { method.HandleInGoroutine(r, explode) },
	} {
		fatal := make(chan error, 1)
		n := newUnstartedNode(t, memoryEnv(), fatal)
		register(n.local.rpcs)
		if err := n.start(); err != nil {
			t.Fatal(err)
		}
		nodeCtx := n.local.nodeCtx
		nodeCtx.Transport.SetPeer(1, transport.Address{Control: "self"})
		_, _ = nodeCtx.Transport.CallAddress(nodeCtx.Context, "self", method.Name, nil) // ends when the node fails
		requirePanicError(t, <-fatal, component)
		_ = n.Stop() // a slow machine can cause a timeout
	}
}

// A task that panics while it holds a lock blocks the other users of the lock permanently.
func TestStopReturnsIfPanicLeavesLockHeld(t *testing.T) {
	var mu sync.Mutex
	store, w := &closeRecorder{Store: memory.New()}, memoryEnv()
	w.Store = func(Config) (storage.Store, error) { return store, nil }
	n := newUnstartedNode(t, w, nil)
	n.lifecycle.closeTimeout = 50 * time.Millisecond
	n.lifecycle.register(component{
		name:  "locker",
		run:   tasks{func() { mu.Lock(); panic("injected") }},
		close: withoutError(mu.Lock),
	})
	if err := n.start(); err != nil {
		t.Fatal(err)
	}
	<-n.local.nodeCtx.Failed
	defer mu.Unlock()
	if err := n.Stop(); err == nil || !strings.Contains(err.Error(), "abandoned locker") {
		t.Errorf("got error %v, want one that names the blocked component", err)
	}
	polltest.Until(t, "the store is closed", store.closed.Load)
}

type closeRecorder struct {
	storage.Store
	closed atomic.Bool
}

func (c *closeRecorder) Close() error {
	c.closed.Store(true)
	return c.Store.Close()
}

func TestFailedStartClosesComponents(t *testing.T) {
	for name, listen := range map[string]func(server.Options) (Server, error){
		"error": func(server.Options) (Server, error) { return nil, errors.New("injected") },
		"panic": func(server.Options) (Server, error) { panic("injected") },
	} {
		store, w := &closeRecorder{Store: memory.New()}, memoryEnv()
		w.Store, w.Server = func(Config) (storage.Store, error) { return store, nil }, listen
		if _, err := StartWithEnv(w, testConfig(t, nil)); err == nil || !strings.Contains(err.Error(), "injected") {
			t.Errorf("%s: got error %v, want the injected failure", name, err)
		}
		polltest.Until(t, "the store is closed", store.closed.Load)
	}
}

func TestComponentsCloseInReverseOrder(t *testing.T) {
	n := newUnstartedNode(t, memoryEnv(), nil)
	var closed []string
	for i, c := range n.lifecycle.components {
		if c.close != nil {
			n.lifecycle.components[i].close = func() error { closed = append(closed, c.name); return c.close() }
		}
	}
	want := []string{
		"Kafka server", "tasks", "share groups", "transactions", "groups", "replicas", "peer transport",
		"group commit writer", "store", "actor system",
	}
	if err := n.Stop(); err != nil || !slices.Equal(closed, want) {
		t.Errorf("closed %q with error %v, want %q", closed, err, want)
	}
}
