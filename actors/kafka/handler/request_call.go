package handler

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Call is one request on its way through a handler.
type Call struct {
	*server.Request
	Cluster Cluster

	groups       Groups
	transactions Transactions
	shares       Shares
	log          *slog.Logger
	pending      *server.Pending
	usage        *quotaUsage // nil while there are no quotas
}

// Answer resolves the call; nil means that no answer is sent. Exactly once, from any goroutine.
func (c *Call) Answer(r kmsg.Response) {
	if c.usage != nil {
		c.applyThrottle(r)
	}
	c.pending.Resolve(r)
}

// Refuse closes the connection in place of an answer; cause is logged. It ends the call like
// Answer.
func (c *Call) Refuse(cause error) { c.pending.Reject(cause) }

// complain tells the operator who sent records that are not what they say: a broken client, network
// or memory, of which the client's owner may see nothing. The node's log holds storms back.
func (c *Call) complain(topic string, partition int32, err error) {
	c.log.Warn("a client sent a record batch that is not one", "client", c.Client, "client_id", protocol.SanitizeLabel(c.ClientID), "topic", topic, "partition", partition, "error", err)
}

// Go carries on with the call besides the connection's reader goroutine, where it may wait.
func (c *Call) Go(f func()) { c.Cluster.Runtime().Go(f) }

// timeout returns a context that ends after some ms, or with the connection.
func (c *Call) timeout(ms int32) (context.Context, context.CancelFunc) {
	ctx, cancel := c.Cluster.Runtime().Timeout(context.Background(), time.Duration(max(ms, 0))*time.Millisecond)
	c.Cluster.InFlight().Acquire(inflight.Waits, 1)
	c.Go(func() {
		c.Cluster.Runtime().Wait(actors.Forever, c.Connection.Closed, ctx.Done())
		cancel()
		c.Cluster.InFlight().Release(inflight.Waits, 1)
	})
	return ctx, cancel
}

// woken is why a wait for records ended.
type woken int

const (
	somethingCame woken = iota // something is new, or there is room
	timeIsUp                   // the time is up
	nobodyWaits                // nobody waits for the answer any more
)

// await waits for news, or for room for the answer if that was missing (later, see Pending.Room):
// what is new does not help then. Behind another answer it has all the time that one takes, as it
// could not leave earlier. Both end when the client is gone or has asked anew (advanced): the
// caller answers then whatever it has, as its turn may never come. Without any time left they end
// whatever comes: where something comes all the while, the end would be put off for ever. The time
// is up early where too much waits behind the answer (see Pending.Due).
func (c *Call) await(d time.Duration, news, later, advanced <-chan struct{}) woken {
	switch {
	case later != nil && !c.pending.IsNextResponse():
		news, d = later, actors.Forever
	case d == 0:
		news = nil
	case later != nil:
		news = later
	}
	switch c.Cluster.Runtime().Wait(d, news, c.Connection.Closed, advanced, c.pending.Due()) {
	case 0:
		return somethingCame
	case 1, 2:
		return nobodyWaits
	default:
		return timeIsUp
	}
}

// setting returns an integer broker setting.
func setting(c BrokerConfig, name string) int64 { return c.Setting(name).Int() }

// partitionOf finds a partition of a topic.
func partitionOf(t *metadata.Topic, n int32) (*metadata.Partition, *protocol.Error) {
	if n < 0 || int(n) >= len(t.Partitions) {
		return nil, protocol.Errorf(kerr.UnknownTopicOrPartition, "topic %q has no partition %d", t.Name, n)
	}
	return t.Partitions[n], nil
}

// endpoint returns where a client that came in by a listener reaches a node.
func endpoint(n *metadata.Node, listener string) (metadata.Listener, bool) {
	for _, l := range n.Listeners {
		if l.Name == listener {
			return l, true
		}
	}
	if len(n.Listeners) == 0 {
		return metadata.Listener{}, false
	}
	return n.Listeners[0], true
}
