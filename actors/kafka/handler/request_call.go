package handler

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/monitoring/logthrottle"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Call holds an in-flight request and the services that its handler needs.
type Call struct {
	*server.Request
	Cluster Cluster

	groups       Groups
	transactions Transactions
	shares       Shares
	log          *slog.Logger
	repeats      *logthrottle.Keyed // nil disables event logging
	commits      *commitSeries      // set together with repeats
	failures     *failureTracker    // nil disables the tracking of server errors
	pending      *server.Pending
	usage        *quotaUsage // nil if no quotas apply
}

// Respond completes the call with r, or without a response if r is nil. It must be called exactly
// once, and may be called from any goroutine.
func (c *Call) Respond(r kmsg.Response) {
	c.logResponse(r)

	// Resolve hands r to the connection's writer, so the throttle time must be set first.
	if c.usage != nil {
		c.applyThrottle(r)
	}
	c.pending.Resolve(r)
}

// CloseConnection completes the call by logging cause and closing the connection. It is used
// instead of Respond.
func (c *Call) CloseConnection(cause error) { c.pending.Reject(cause) }

// logMalformedBatch logs the sender of a corrupt batch. This indicates a faulty client, network or
// memory, which the client's owner may not notice. The node's logger rate-limits repeated messages.
func (c *Call) logMalformedBatch(topic string, partition int32, err error) {
	c.log.Warn("rejected malformed record batch", "client", c.Client, "client_id", protocol.SanitizeLabel(c.ClientID),
		"topic", topic, "partition", partition, "error", err)
}

// Go runs f on a new goroutine, where it can block without stalling the connection's reader.
func (c *Call) Go(f func()) { c.Cluster.Runtime().Go(f) }

// contextWithTimeout returns a context that is canceled after ms milliseconds or when the
// connection closes. Its metadata changes are charged to the client, and logged with its principal.
// The caller must call the cancel function.
func (c *Call) contextWithTimeout(ms int32) (context.Context, context.CancelFunc) {
	ctx, cancel := c.Cluster.Runtime().Timeout(context.Background(), time.Duration(max(ms, 0))*time.Millisecond)

	c.Cluster.InFlight().Acquire(inflight.Waits, 1)
	c.Go(func() {
		c.Cluster.Runtime().Wait(actors.Forever, c.Connection.Closed, ctx.Done())
		cancel()
		c.Cluster.InFlight().Release(inflight.Waits, 1)
	})
	return adminlog.WithRequester(metadata.WithCaller(ctx, c.Tenant), c.requester()), cancel
}

// wakeReason is the reason that awaitRecords returned.
type wakeReason int

const (
	wakeReady    wakeReason = iota // a partition changed or response memory is available
	wakeTimeout                    // the wait timed out
	wakeCanceled                   // the connection closed or the request was superseded
)

// awaitRecords waits up to d for a signal on changed. If memoryAvailable is non-nil, the response
// could not reserve memory, and it waits for that channel instead.
//
// A zero d ignores both channels, so that continuous signals cannot postpone the timeout forever.
// The wait also times out early if it delays the connection's next request.
//
// It returns wakeCanceled if the connection or superseded is closed. The caller must then respond
// immediately.
func (c *Call) awaitRecords(d time.Duration, changed, memoryAvailable, superseded <-chan struct{}) wakeReason {
	switch {
	case d == 0:
		changed = nil
	case memoryAvailable != nil:
		changed = memoryAvailable
	}

	switch c.Cluster.Runtime().Wait(d, changed, c.Connection.Closed, superseded, c.pending.Due()) {
	case 0: // changed
		return wakeReady
	case 1, 2: // the connection closed, or superseded
		return wakeCanceled
	default: // d elapsed, or the response is due
		return wakeTimeout
	}
}

// intSetting returns an integer broker setting.
func intSetting(c BrokerConfig, name string) int64 { return c.Setting(name).Int() }

// partitionOf returns partition n of t, or UNKNOWN_TOPIC_OR_PARTITION.
func partitionOf(t *metadata.Topic, n int32) (*metadata.Partition, *protocol.Error) {
	if n < 0 || int(n) >= len(t.Partitions) {
		return nil, protocol.Errorf(kerr.UnknownTopicOrPartition, "topic %q has no partition %d", t.Name, n)
	}
	return t.Partitions[n], nil
}

// clientEndpoint returns the node's listener with the given name, falling back to its first
// listener. It returns false if the node has no listeners.
func clientEndpoint(n *metadata.Node, listener string) (metadata.Listener, bool) {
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
