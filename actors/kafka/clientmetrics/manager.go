package clientmetrics

import (
	"errors"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Receiver consumes the metrics that clients push.
type Receiver interface {
	// Receive queues metrics for export without blocking. It returns an error if they are not valid
	// OpenTelemetry MetricsData, and must not retain the slice.
	Receive(from *Client, metrics []byte) error
}

// Manager handles a node's client telemetry requests. It is safe for concurrent use.
type Manager struct {
	receiver Receiver
	counters *inflight.Counters
	// decodeSlots limits concurrent decompression and parsing, which can expand a few bytes to
	// megabytes. The work is CPU-bound.
	decodeSlots chan struct{}

	pushed, throttled atomic.Uint64

	mu            sync.Mutex
	instances     *Instances
	subscriptions *Subscriptions
	index         uint64                       // metadata index that subscriptions reflects
	configs       map[string]map[string]string // source configuration of subscriptions
}

// NewManager returns a Manager. If r is nil, telemetry is not advertised and pushes are dropped, as
// in Kafka.
func NewManager(r Receiver, counters *inflight.Counters) *Manager {
	return &Manager{
		receiver: r, counters: counters, decodeSlots: make(chan struct{}, max(2, runtime.GOMAXPROCS(0))),
		instances: NewInstances(), subscriptions: NewSubscriptions(nil, 1),
	}
}

// HasReceiver reports whether a metrics receiver is configured.
func (k *Manager) HasReceiver() bool { return k.receiver != nil }

// Stats is a snapshot of a Manager's metrics.
type Stats struct {
	Instances int    // tracked client instances
	Pushed    uint64 // accepted pushes
	Throttled uint64 // requests rejected for arriving too early
}

// Stats returns the current metrics.
func (k *Manager) Stats() Stats {
	k.mu.Lock()
	defer k.mu.Unlock()
	return Stats{k.instances.Len(), k.pushed.Load(), k.throttled.Load()}
}

// subscriptionsLocked returns the subscriptions of the newest image seen so far. The caller must
// hold k.mu.
func (k *Manager) subscriptionsLocked(image *metadata.Image) *Subscriptions {
	if image.Index <= k.index {
		return k.subscriptions
	}
	k.index = image.Index
	if !maps.EqualFunc(k.configs, image.ClientMetrics, maps.Equal) {
		k.configs, k.subscriptions =
			image.ClientMetrics, NewSubscriptions(image.ClientMetrics, k.subscriptions.version+1)
	}
	return k.subscriptions
}

// selectSubscriptions returns the current subscriptions and c's selection. On a cache miss, it
// matches patterns without holding the lock.
func (k *Manager) selectSubscriptions(image *metadata.Image, c *Client) (*Subscriptions, Selection) {
	k.mu.Lock()
	s := k.subscriptionsLocked(image)
	selection, known := k.instances.CachedSelection(c, s)
	k.mu.Unlock()
	if !known {
		selection = s.Select(c)
	}
	return s, selection
}

// updateInstances runs update under the lock, then updates the memory and throttle counters.
func (k *Manager) updateInstances(update func(*Instances) *protocol.Error) *protocol.Error {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.instances.Len()
	err := update(k.instances)
	k.counters.Acquire(inflight.InstanceBytes, int64(k.instances.Len()-before)*instanceBytes)
	if err != nil && err.Kafka == kerr.ThrottlingQuotaExceeded {
		k.throttled.Add(1)
	}
	return err
}

// Get returns c's effective subscription. owner identifies the connection; see RemoveConnection.
func (k *Manager) Get(
	now time.Time, image *metadata.Image, c *Client, owner <-chan struct{},
) (ClientSubscription, *protocol.Error) {
	s, selection := k.selectSubscriptions(image, c)
	err := k.updateInstances(func(i *Instances) *protocol.Error {
		return i.Get(now, Caller{c.Instance, selection, owner, c.Principal})
	})
	if err != nil {
		return ClientSubscription{}, err
	}
	return s.Merge(selection, c.Instance), nil
}

// Push validates and decompresses up to maxBytes of metrics and passes them to the receiver.
func (k *Manager) Push(
	now time.Time, image *metadata.Image, c *Client, p Push, maxBytes int, owner <-chan struct{},
) *protocol.Error {
	_, selection := k.selectSubscriptions(image, c)
	err := k.updateInstances(func(i *Instances) *protocol.Error {
		return i.Push(now, Caller{c.Instance, selection, owner, c.Principal}, p, maxBytes)
	})
	if err != nil || len(p.Metrics) == 0 || k.receiver == nil {
		return err
	}
	k.decodeSlots <- struct{}{}
	defer func() { <-k.decodeSlots }()
	plain, decodeErr := batch.Decompress(p.Codec, p.Metrics, maxBytes)
	if errors.Is(decodeErr, batch.ErrTooLarge) {
		return tooLargeError(c.Instance, maxBytes)
	}
	if decodeErr == nil {
		decodeErr = k.receiver.Receive(c, plain)
	}
	if decodeErr != nil {
		return protocol.Errorf(kerr.InvalidRecord, "Invalid metrics payload from the client [%s]: %v",
			c.Instance, decodeErr)
	}
	k.pushed.Add(1)
	return nil
}

// RemoveConnection deletes a closed connection's instances.
func (k *Manager) RemoveConnection(owner <-chan struct{}) {
	k.updateInstances(func(i *Instances) *protocol.Error {
		i.RemoveConnection(owner)
		return nil
	})
}
