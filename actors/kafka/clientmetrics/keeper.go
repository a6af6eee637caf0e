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

// Receiver takes what clients tell of themselves.
type Receiver interface {
	// Take hands metrics on later: it does not wait for anybody. An error says that they are none: no
	// MetricsData of OpenTelemetry. The bytes may be the caller's again when it returns.
	Take(from *Client, metrics []byte) error
}

// Keeper is who sends metrics to a node. Safe for any number of goroutines.
type Keeper struct {
	receiver Receiver
	books    *inflight.Counters
	// opening bounds how many pushes are inflated and looked through at a time: a few bytes of one
	// can take megabytes meanwhile. There is nothing to wait for but the processor.
	opening chan struct{}

	pushed, throttled atomic.Uint64

	mu            sync.Mutex
	instances     *Instances
	subscriptions *Subscriptions
	index         uint64                       // of the metadata that they are of
	configs       map[string]map[string]string // that they were made of
}

// NewKeeper makes the keeper of a node. Without a receiver (nil) clients are not told that they may
// send anything, and what they send nevertheless is dropped, as in Kafka.
func NewKeeper(r Receiver, books *inflight.Counters) *Keeper {
	return &Keeper{
		receiver: r, books: books, opening: make(chan struct{}, max(2, runtime.GOMAXPROCS(0))),
		instances: NewInstances(), subscriptions: Subscribe(nil, 1),
	}
}

// Receives reports whether anybody wants metrics of clients.
func (k *Keeper) Receives() bool { return k.receiver != nil }

// Reading is what can be measured of a Keeper.
type Reading struct {
	Instances int    // remembered
	Pushed    uint64 // pushes taken
	Throttled uint64 // requests that came too early
}

// Read returns how things are.
func (k *Keeper) Read() Reading {
	k.mu.Lock()
	defer k.mu.Unlock()
	return Reading{k.instances.Len(), k.pushed.Load(), k.throttled.Load()}
}

// current returns the subscriptions of the newest metadata that anybody has brought. The caller
// holds mu.
func (k *Keeper) current(image *metadata.Image) *Subscriptions {
	if image.Index <= k.index {
		return k.subscriptions
	}
	k.index = image.Index
	if !maps.EqualFunc(k.configs, image.ClientMetrics, maps.Equal) {
		k.configs, k.subscriptions = image.ClientMetrics, Subscribe(image.ClientMetrics, k.subscriptions.version+1)
	}
	return k.subscriptions
}

// choose finds out what concerns a client, if that is not known: it takes a while, and keeps nobody
// else.
func (k *Keeper) choose(image *metadata.Image, c *Client) (*Subscriptions, Choice) {
	k.mu.Lock()
	s := k.current(image)
	choice, known := k.instances.Choice(c.Instance, s)
	k.mu.Unlock()
	if !known {
		choice = s.Choose(c)
	}
	return s, choice
}

// decide has the instances decide about a request, and notes what they have become.
func (k *Keeper) decide(by func(*Instances) *protocol.Error) *protocol.Error {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.instances.Len()
	err := by(k.instances)
	k.books.Acquire(inflight.InstanceBytes, int64(k.instances.Len()-before)*instanceBytes)
	if err != nil && err.Kafka == kerr.ThrottlingQuotaExceeded {
		k.throttled.Add(1)
	}
	return err
}

// Get tells a client what is wanted of it. owner is the end of its connection: see Leave.
func (k *Keeper) Get(now time.Time, image *metadata.Image, c *Client, owner <-chan struct{}) (Wanted, *protocol.Error) {
	s, choice := k.choose(image, c)
	err := k.decide(func(i *Instances) *protocol.Error { return i.Get(now, Caller{c.Instance, choice, owner}) })
	if err != nil {
		return Wanted{}, err
	}
	return s.Wanted(choice, c.Instance), nil
}

// Push takes metrics from a client, of at most so many bytes.
func (k *Keeper) Push(now time.Time, image *metadata.Image, c *Client, p Push, most int, owner <-chan struct{}) *protocol.Error {
	_, choice := k.choose(image, c)
	err := k.decide(func(i *Instances) *protocol.Error { return i.Push(now, Caller{c.Instance, choice, owner}, p, most) })
	if err != nil || len(p.Metrics) == 0 || k.receiver == nil {
		return err
	}
	k.opening <- struct{}{}
	defer func() { <-k.opening }()
	plain, failed := batch.Decompress(p.Codec, p.Metrics, most)
	if errors.Is(failed, batch.ErrTooLarge) {
		return tooLarge(c.Instance, most)
	}
	if failed == nil {
		failed = k.receiver.Take(c, plain)
	}
	if failed != nil {
		return protocol.Errorf(kerr.InvalidRecord, "What the client [%s] sends are no metrics: %v", c.Instance, failed)
	}
	k.pushed.Add(1)
	return nil
}

// Leave forgets who used a connection that has ended.
func (k *Keeper) Leave(owner <-chan struct{}) {
	k.decide(func(i *Instances) *protocol.Error {
		i.Leave(owner)
		return nil
	})
}
