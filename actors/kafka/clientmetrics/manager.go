package clientmetrics

import (
	"errors"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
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
		receiver:      r,
		counters:      counters,
		decodeSlots:   make(chan struct{}, max(2, runtime.GOMAXPROCS(0))),
		instances:     NewInstances(),
		subscriptions: NewSubscriptions(nil, 1),
	}
}

// HasReceiver reports whether a metrics receiver is configured.
func (m *Manager) HasReceiver() bool { return m.receiver != nil }

// Stats is a snapshot of a Manager's metrics.
type Stats struct {
	Instances int    // tracked client instances
	Pushed    uint64 // accepted pushes
	Throttled uint64 // requests rejected for arriving too early
}

// Stats returns the current metrics.
func (m *Manager) Stats() Stats {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Stats{Instances: m.instances.Len(), Pushed: m.pushed.Load(), Throttled: m.throttled.Load()}
}

// subscriptionsLocked returns the subscriptions of the newest image seen so far. The caller must
// hold m.mu.
func (m *Manager) subscriptionsLocked(image *metadata.Image) *Subscriptions {
	if image.Index <= m.index {
		return m.subscriptions
	}

	m.index = image.Index
	if !maps.EqualFunc(m.configs, image.ClientMetrics, maps.Equal) {
		m.configs = image.ClientMetrics
		m.subscriptions = NewSubscriptions(image.ClientMetrics, m.subscriptions.version+1)
	}
	return m.subscriptions
}

// selectSubscriptions returns the current subscriptions and c's selection. On a cache miss, it
// matches patterns without holding the lock.
func (m *Manager) selectSubscriptions(image *metadata.Image, c *Client) (*Subscriptions, Selection) {
	m.mu.Lock()
	s := m.subscriptionsLocked(image)
	selection, known := m.instances.CachedSelection(c, s)
	m.mu.Unlock()

	if !known {
		selection = s.Select(c)
	}
	return s, selection
}

// updateInstances runs update under the lock, then updates the memory and throttle counters.
func (m *Manager) updateInstances(update func(*Instances) *protocol.Error) *protocol.Error {
	m.mu.Lock()
	defer m.mu.Unlock()

	before := m.instances.Len()
	err := update(m.instances)

	m.counters.Acquire(inflight.InstanceBytes, int64(m.instances.Len()-before)*instanceBytes)
	if err != nil && err.Kafka == kerr.ThrottlingQuotaExceeded {
		m.throttled.Add(1)
	}
	return err
}

// Get returns c's effective subscription. owner identifies the connection; see RemoveConnection.
func (m *Manager) Get(
	now time.Time, image *metadata.Image, c *Client, owner <-chan struct{},
) (ClientSubscription, *protocol.Error) {
	s, selection := m.selectSubscriptions(image, c)
	err := m.updateInstances(func(i *Instances) *protocol.Error {
		return i.Get(now, Caller{Instance: c.Instance, Selection: selection, Owner: owner, Principal: c.Principal})
	})
	if err != nil {
		return ClientSubscription{}, err
	}
	return s.Merge(selection, c.Instance), nil
}

// Push validates and decompresses up to maxBytes of metrics and passes them to the receiver.
func (m *Manager) Push(
	now time.Time, image *metadata.Image, c *Client, p Push, maxBytes int, owner <-chan struct{},
) *protocol.Error {
	_, selection := m.selectSubscriptions(image, c)
	err := m.updateInstances(func(i *Instances) *protocol.Error {
		caller := Caller{Instance: c.Instance, Selection: selection, Owner: owner, Principal: c.Principal}
		return i.Push(now, caller, p, maxBytes)
	})
	if err != nil || len(p.Metrics) == 0 || m.receiver == nil {
		return err
	}

	m.decodeSlots <- struct{}{}
	defer func() { <-m.decodeSlots }()

	plain, decodeErr := batch.Decompress(p.Codec, p.Metrics, maxBytes)
	if errors.Is(decodeErr, batch.ErrTooLarge) {
		return tooLargeError(c.Instance, maxBytes)
	}
	if decodeErr == nil {
		decodeErr = m.receiver.Receive(c, plain)
	}
	if decodeErr != nil {
		return protocol.Errorf(kerr.InvalidRecord, "Invalid metrics payload from the client [%s]: %v",
			c.Instance, decodeErr)
	}

	m.pushed.Add(1)
	return nil
}

// RemoveConnection deletes a closed connection's instances.
func (m *Manager) RemoveConnection(owner <-chan struct{}) {
	m.updateInstances(func(i *Instances) *protocol.Error {
		i.RemoveConnection(owner)
		return nil
	})
}
