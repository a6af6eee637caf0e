package clientmetrics

import (
	"container/list"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

const (
	// maxInstances limits the tracked instances. The least recently used are evicted and lose their
	// state.
	maxInstances = 16_384
	// minInstanceTTL is the minimum inactivity before an instance expires.
	minInstanceTTL = time.Minute
	// instanceBytes is the estimated memory per instance.
	instanceBytes = 640
)

// Instances is an LRU cache of telemetry state per client instance. It is not safe for concurrent
// use.
type Instances struct {
	byID map[instanceKey]*list.Element
	lru  list.List // *instance values, most recently used first
	// byConnection lists each connection's instance keys, which makes mass disconnects cheap. It uses
	// lists because maps never shrink.
	byConnection map[<-chan struct{}]*list.List
}

// NewInstances returns an empty cache.
func NewInstances() *Instances {
	return &Instances{byID: make(map[instanceKey]*list.Element), byConnection: make(map[<-chan struct{}]*list.List)}
}

// Caller identifies the sender of a telemetry request.
type Caller struct {
	Instance  InstanceID
	Selection Selection       // matching subscriptions
	Owner     <-chan struct{} // the connection's close channel, which identifies it
	Principal string
}

// instanceKey scopes an instance ID to a principal, so that other principals cannot throttle or
// terminate the instance.
type instanceKey struct {
	id        InstanceID
	principal string
}

func (c Caller) key() instanceKey { return instanceKey{id: c.Instance, principal: c.Principal} }

// instance is the state of one client instance. It is deleted when its most recent connection
// closes.
type instance struct {
	Caller
	connElement     *list.Element // position in byConnection
	lastAccepted    time.Time     // time of the last unthrottled request
	mayPushNow      bool          // fetched its subscription and has not pushed since
	mustResubscribe bool          // the last push failed with an error that requires a new subscription
	terminated      bool          // sent a terminating push
}

// Len returns the number of tracked instances.
func (i *Instances) Len() int { return len(i.byID) }

// CachedSelection returns the instance's Selection, or false if none is cached for the version of
// s.
func (i *Instances) CachedSelection(c *Client, s *Subscriptions) (Selection, bool) {
	e := i.byID[instanceKey{id: c.Instance, principal: c.Principal}]
	if e != nil && e.Value.(*instance).Selection.version == s.version {
		return e.Value.(*instance).Selection, true
	}
	return Selection{}, false
}

// Get admits a GetTelemetrySubscriptions request, at most once per push interval unless the client
// must resubscribe.
func (i *Instances) Get(now time.Time, c Caller) *protocol.Error {
	inst := i.getOrCreate(now, c)
	if !inst.mustResubscribe && !inst.intervalElapsed(now) {
		return throttledError(c.Instance)
	}

	inst.lastAccepted = now
	inst.mayPushNow = true
	inst.mustResubscribe = false
	return nil
}

// Push is the content of a PushTelemetry request.
type Push struct {
	SubscriptionID int32 // ClientSubscription.ID
	Codec          int8
	Terminating    bool // the client is shutting down
	Metrics        []byte
}

// numCodecs is the number of Kafka compression types, including none.
const numCodecs = 5

// Push validates the timing, subscription ID, codec and size of a push. The client may have
// obtained its subscription from another node.
func (i *Instances) Push(now time.Time, c Caller, p Push, maxBytes int) *protocol.Error {
	inst := i.getOrCreate(now, c)
	if inst.terminated {
		return protocol.Errorf(kerr.InvalidRequest, "Client [%s] already sent a terminating push and cannot push again",
			c.Instance)
	}

	inst.terminated = p.Terminating
	inst.mustResubscribe = false
	tooEarly := !inst.mayPushNow && !inst.intervalElapsed(now)
	if tooEarly && !p.Terminating {
		return throttledError(c.Instance)
	}

	inst.lastAccepted = now
	inst.mayPushNow = false

	switch {
	case p.SubscriptionID != inst.Selection.subscriptionID:
		inst.mustResubscribe = true
		return protocol.Errorf(kerr.UnknownSubscriptionID, "Unknown client subscription id for the client [%s]",
			c.Instance)
	case p.Codec < 0 || p.Codec >= numCodecs:
		inst.mustResubscribe = true
		return protocol.Errorf(kerr.UnsupportedCompressionType, "Unknown compression type [%d] of the client [%s]",
			p.Codec, c.Instance)
	case len(p.Metrics) > maxBytes:
		return tooLargeError(c.Instance, maxBytes)
	}
	return nil
}

func throttledError(id InstanceID) *protocol.Error {
	return protocol.Errorf(kerr.ThrottlingQuotaExceeded,
		"Request from the client [%s] arrived before the next push interval time", id)
}

func tooLargeError(id InstanceID, maxBytes int) *protocol.Error {
	return protocol.Errorf(kerr.TelemetryTooLarge,
		"Telemetry request from [%s] is larger than the maximum allowed size [%d]", id, maxBytes)
}

func (i *instance) intervalElapsed(now time.Time) bool {
	return i.lastAccepted.IsZero() || now.Sub(i.lastAccepted) >= i.Selection.interval
}

// expired reports whether the instance has been inactive long enough to reset its state.
func (i *instance) expired(now time.Time) bool {
	return now.Sub(i.lastAccepted) >= max(minInstanceTTL, 3*i.Selection.interval)
}

// getOrCreate returns c's instance and attaches it to c's connection. It resets the state if the
// instance expired or the subscriptions changed.
func (i *Instances) getOrCreate(now time.Time, c Caller) *instance {
	e := i.byID[c.key()]
	if e == nil {
		i.evict(now)
		e = i.lru.PushFront(&instance{Caller: c})
		i.byID[c.key()] = e
	}
	i.lru.MoveToFront(e)

	inst := e.Value.(*instance)
	i.detachFromConnection(inst)
	if inst.Selection.version != c.Selection.version || inst.expired(now) {
		*inst = instance{}
	}
	inst.Caller = c

	if i.byConnection[c.Owner] == nil {
		i.byConnection[c.Owner] = list.New()
	}
	inst.connElement = i.byConnection[c.Owner].PushBack(c.key())
	return inst
}

// detachFromConnection removes inst from its connection's list.
func (i *Instances) detachFromConnection(inst *instance) {
	if inst.connElement == nil {
		return
	}

	all := i.byConnection[inst.Owner]
	all.Remove(inst.connElement)
	if all.Len() == 0 {
		delete(i.byConnection, inst.Owner)
	}
}

// evict removes least recently used instances while they are expired or the cache is full.
func (i *Instances) evict(now time.Time) {
	for oldest := i.lru.Back(); oldest != nil; oldest = i.lru.Back() {
		full := len(i.byID) >= maxInstances
		if !full && !oldest.Value.(*instance).expired(now) {
			return
		}
		i.remove(oldest)
	}
}

func (i *Instances) remove(e *list.Element) {
	inst := e.Value.(*instance)
	i.detachFromConnection(inst)
	delete(i.byID, inst.key())
	i.lru.Remove(e)
}

// RemoveConnection deletes a closed connection's instances.
func (i *Instances) RemoveConnection(owner <-chan struct{}) {
	for i.byConnection[owner] != nil {
		key := i.byConnection[owner].Front().Value.(instanceKey)
		i.remove(i.byID[key])
	}
}
