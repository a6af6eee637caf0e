package combined

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	requestTimeout = 10 * time.Second
	commandTimeout = 90 * time.Second
)

var (
	errRefused = errors.New("connection refused")
	errLost    = errors.New("connection lost")
)

// cluster is a simulated cluster and the calls that are in progress on its nodes.
type cluster struct {
	*world.World
	client // of the superuser
	calls  []*call
	// maxSkew is the largest absolute clock skew that any node has had.
	maxSkew time.Duration
}

// call is a request or command for which a task of another process waits.
type call struct {
	from, to *world.Process
	done     chan struct{}
	finished bool
	err      error
}

func newCluster(w *world.World) *cluster {
	c := &cluster{World: w}
	c.client = client{to: c, process: w.Clients, user: superuser}
	w.Observer = c
	for _, m := range w.Members() {
		m.Disk.ID = w.Name + m.Name()
	}
	return c
}

// Disconnect implements world.Observer.
func (c *cluster) Disconnect(metadata.NodeID) {
	for _, k := range c.calls {
		if !k.to.Alive {
			c.finish(k, errLost)
		}
	}
}

// OnClockSkew implements world.Observer.
func (c *cluster) OnClockSkew(by time.Duration) { c.maxSkew = max(c.maxSkew, by.Abs()) }

// OnLogTrimmed implements world.Observer. The model checks the log start that readers observe.
func (c *cluster) OnLogTrimmed(*world.Process, *replica.View, int64) {}

// OnCommit implements world.Observer.
func (c *cluster) OnCommit(*world.Process, storage.RaftGroupID, []byte) {}

func (c *cluster) startAll() {
	for _, m := range c.Members() {
		c.Start(m)
	}
}

// discard stops the cluster permanently.
func (c *cluster) discard() {
	for _, m := range c.Members() {
		c.Retire(m, "cluster discarded")
	}
}

func (c *cluster) latency() time.Duration { return world.MinLatency + c.RandDuration(world.MaxJitter) }

// anyNode returns a random node, and prefers those that accept connections.
func (c *cluster) anyNode() metadata.NodeID {
	first := c.RandIntN(len(c.NodeIDs))
	for i := range c.NodeIDs {
		if id := c.NodeIDs[(first+i)%len(c.NodeIDs)]; c.serving(id) != nil {
			return id
		}
	}
	return c.NodeIDs[first]
}

// serving returns the process of a node, or nil unless it accepts connections.
func (c *cluster) serving(n metadata.NodeID) *world.Process {
	if m := c.Machines[n]; m != nil && m.Process != nil && m.Process.Serving {
		return m.Process
	}
	return nil
}

// invoke runs start in the process of a node, and blocks the calling task of the process from until
// the call finishes or ctx ends.
func (c *cluster) invoke(ctx context.Context, from *world.Process, n metadata.NodeID, start func(*call)) error {
	k := &call{from: from, to: c.serving(n), done: make(chan struct{})}
	if k.to == nil {
		world.Runtime{Process: from}.Wait(c.latency(), ctx.Done())
		return errRefused
	}

	c.calls = append(slices.DeleteFunc(c.calls, func(k *call) bool { return k.finished || !k.from.Alive }), k)
	k.to.After(c.latency(), func() { start(k) })

	if (world.Runtime{Process: from}).Wait(actors.Forever, k.done, ctx.Done()) != 0 {
		k.finished = true
		return ctx.Err()
	}
	return k.err
}

func (c *cluster) finish(k *call, err error) {
	if !k.finished {
		k.finished = true
		k.err = err
		k.from.After(c.latency(), func() { close(k.done) })
	}
}

// command runs an administrative command on a random node, as the HTTP API does.
func command[T any](c *cluster, f func(context.Context, *node.Node) (T, error)) (T, error) {
	var result T
	err := c.invoke(context.Background(), c.Clients, c.anyNode(), func(k *call) {
		runtime := world.Runtime{Process: k.to}
		runtime.Go(func() {
			ctx, cancel := runtime.Timeout(context.Background(), commandTimeout)
			defer cancel()
			var err error
			result, err = f(ctx, k.to.Node)
			c.finish(k, err)
		})
	})
	return result, err
}

// client sends Kafka requests from a process as a principal. It uses one connection per request.
type client struct {
	to      *cluster
	process *world.Process
	user    string
	closed  <-chan struct{} // ends the sessions of its connections; nil if they remain open
}

func (c client) as(user string) client {
	c.user = user
	return c
}

// send passes a request to a node's handler. Version 0 selects the highest common version.
func (c client) send(ctx context.Context, n metadata.NodeID, r kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := world.Runtime{Process: c.process}.Timeout(ctx, requestTimeout)
	defer cancel()

	if p := c.to.serving(n); p != nil && r.GetVersion() == 0 {
		version := r.MaxVersion()
		for version > 0 && !p.Handler.Supports(r.Key(), version) {
			version--
		}
		r.SetVersion(version)
	}

	header := protocol.Header{Key: kmsg.Key(r.Key()), Version: r.GetVersion()}
	request, err := protocol.ParseBody(header, r.AppendTo(nil))
	if err != nil {
		return nil, err
	}

	var body []byte
	err = c.to.invoke(ctx, c.process, n, func(k *call) {
		c.dispatch(k.to, request, func(p *server.Pending) {
			if p.Response() == nil || p.RejectCause() != nil {
				c.to.finish(k, errLost)
				return
			}
			body = p.Response().AppendTo(nil)
			c.to.finish(k, nil)
		})
	})
	if err != nil {
		return nil, err
	}

	c.to.HashUint64(uint64(len(body)))
	response := r.ResponseKind()
	return response, response.ReadFrom(body)
}

var clientAddress = netip.MustParseAddrPort("10.0.0.1:1")

func (c client) dispatch(p *world.Process, r kmsg.Request, respond func(*server.Pending)) {
	pending := server.NewPending()
	p.Pending = append(p.Pending,
		world.PendingRequest{Pending: pending, Request: r, Since: c.to.Now, OnResponse: respond})

	from := authz.Client{Principal: authz.Principal{Type: "User", Name: c.user}, Host: clientAddress.Addr()}
	p.Handler.Handle(&server.Request{
		Body: r, ClientID: "sim", Client: net.TCPAddrFromAddrPort(clientAddress), From: from, Listener: "PLAINTEXT",
		Connection: &server.Connection{ID: c.to.Steps, From: from, Closed: c.closed, Values: map[string]any{}},
	}, pending)
}

// Request implements kmsg.Requestor by sending the request to any node.
func (c client) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	return c.send(ctx, c.to.anyNode(), r)
}

// broker is a kmsg.Requestor for one node. If the lookup of the node failed, requests return err.
type broker struct {
	client
	id  metadata.NodeID
	err error
}

// Request implements kmsg.Requestor.
func (b broker) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	if b.err != nil {
		return nil, b.err
	}
	return b.send(ctx, b.id, r)
}
