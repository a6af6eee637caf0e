package transport

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Remotes are the links of one node over protoactor's remoting: two actor systems with a remote
// each, so that votes and heartbeats never wait behind entries.
type Remotes struct {
	options Options
	log     *slog.Logger
	systems [numClasses]*actors.System
	remotes [numClasses]*remote.Remote
	// those whose remote has started, which alone can be stopped
	listening [numClasses]bool
	// where they listen and what peers are told; set by Start
	listen, advertised Address
	in                 [numClasses]*inbound
	dials              [numClasses]*connTracker
	secure             [numClasses]*secure // nil where links are plain
	receiver           Receiver
	started            time.Time
	life               uint64 // odd; tells this process from those that were this node before
	features           []byte // feature flags advertised in pongs

	mu     sync.RWMutex
	peers  map[metadata.NodeID]*peer
	meters map[metadata.NodeID]*peerMeter // of all that were ever peers: counts do not go back
	// link actors ever: one that stops keeps its name for a while
	spawned atomic.Uint64

	asks callTable

	wake     chan struct{} // holds one token while a connection changed
	stop     sync.Once
	stopping chan struct{}
	done     sync.WaitGroup
}

var _ Links = (*Remotes)(nil)

// New makes the links of a node; Start makes them listen.
func New(o Options) (*Remotes, error) {
	if o.Window == 0 {
		o.Window = 64 << 20
	}
	if o.Origin.IsZero() {
		o.Origin = time.Now()
	}
	if o.Fatal == nil {
		o.Fatal = func(err error) { o.Logger.Error("the links to other nodes are broken", "error", err) }
	}
	r := &Remotes{
		options:  o,
		log:      o.Logger,
		started:  time.Now(),
		life:     rand.Uint64() | 1,
		features: []byte{featureSnapshotActors},
		peers:    make(map[metadata.NodeID]*peer),
		meters:   make(map[metadata.NodeID]*peerMeter),
		wake:     make(chan struct{}, 1),
		stopping: make(chan struct{}),
	}
	r.asks.init()
	r.asks.lastID = r.life // an answer to this node as it was before is none to a question of now
	if i := o.Security.Identity; i != nil {
		if err := Check(i.Get(), o.Self); err != nil {
			return nil, err
		}
	}
	for l := range numClasses {
		listen, advertised := o.Listen.Control, o.Advertised.Control
		if l == bulk {
			listen, advertised = o.Listen.Bulk, o.Advertised.Bulk
		}
		r.dials[l] = newConnTracker()
		r.in[l] = &inbound{transport: r, class: l, from: make(map[metadata.NodeID]*receiveState)}
		c, err := config(listen, advertised, o.Window, guard{o.Logger, r.in[l]}, r.dials[l], r.credentials(l))
		if err != nil {
			return nil, err
		}
		r.systems[l] = actors.NewSystem(actors.Options{Logger: quiet(o.Logger), Fatal: func(name string, cause any, stack []byte) {
			o.Fatal(fmt.Errorf("link actor %s panicked: %v\n%s", name, cause, stack))
		}})
		r.remotes[l] = remote.NewRemote(r.systems[l].Protoactor(), c)
	}
	return r, nil
}

// credentials are what the connections of a lane are made with.
func (r *Remotes) credentials(l trafficClass) credentials.TransportCredentials {
	if r.options.Security.Identity == nil {
		return insecure.NewCredentials()
	}
	r.secure[l] = newSecure(r.options, func(address string) (nodes []metadata.NodeID) {
		for _, p := range r.all() {
			if p.host(l) == address {
				nodes = append(nodes, p.id)
			}
		}
		return nodes
	})
	return r.secure[l]
}

// quiet keeps protoactor's own lines out of the log unless they are asked for: connections that
// come and go are told by Linked.
func quiet(log *slog.Logger) *slog.Logger {
	return slog.New(debugHandler{log.Handler()})
}

// Start implements Links.
func (r *Remotes) Start(receiver Receiver) (err error) {
	r.receiver = receiver
	defer func() { // protoactor panics when it cannot listen
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v (control.listen is %s, bulk.listen %s)", cause, r.options.Listen.Control, r.options.Listen.Bulk)
		}
	}()
	for l := range numClasses {
		if _, err := r.systems[l].Spawn(linkName, r.in[l]); err != nil {
			return err
		}
		r.in[l].snapshotActor, err = r.systems[l].Spawn(snapshotActors[l].name, snapshotActor{r.in[l]})
		if err != nil {
			return err
		}
		r.remotes[l].Start()
		r.listening[l] = true
		// After Start: protoactor forgets a connection that ended before this hears of it and sends a
		// message for a new one.
		r.systems[l].Protoactor().EventStream.Subscribe(func(event any) { r.connection(l, event) })
	}
	r.resolveBoundAddresses()
	r.done.Go(r.watch)
	return nil
}

// connection takes word of a connection that was made or lost.
func (r *Remotes) connection(l trafficClass, event any) {
	select {
	case <-r.stopping:
		return
	default:
	}
	switch e := event.(type) {
	case *remote.EndpointConnectedEvent:
		r.dials[l].clearPendingPong(e.Address)
		r.changed(l, e.Address, true)
	case *remote.EndpointTerminatedEvent:
		r.dials[l].clearPendingPong(e.Address)
		r.changed(l, e.Address, false)
	}
}

func (r *Remotes) changed(l trafficClass, address string, connected bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, p := range r.peers {
		if p.host(l) != address {
			continue
		}
		switch {
		case l == control:
			p.connected.Store(connected)
			p.probed.Store(0)
			if !connected {
				p.lost.Store(true)
			}
		case !connected:
			r.resetBulk(p)
		}
		r.poke()
	}
}

func (r *Remotes) poke() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// watch pings the peers and notes who is up.
func (r *Remotes) watch() {
	due := time.NewTimer(pingEvery)
	defer due.Stop()
	for {
		for _, p := range r.all() {
			r.look(p, r.now())
			r.ping(p)
		}
		for l := range numClasses {
			r.secure[l].review(r.done.Go)
			for _, address := range r.dials[l].expiredDials(time.Now()) {
				r.hangUp(l, address)
			}
		}
		due.Reset(actors.UntilDue(time.Now(), r.options.Origin, pingEvery))
		select {
		case <-due.C:
		case <-r.wake:
		case <-r.stopping:
			return
		}
	}
}

// now is the process's monotonic time; never 0.
func (r *Remotes) now() int64 { return int64(time.Since(r.started)) + 1 }

func (r *Remotes) all() []*peer {
	r.mu.RLock()
	defer r.mu.RUnlock()
	all := make([]*peer, 0, len(r.peers))
	for _, p := range r.peers {
		all = append(all, p)
	}
	return all
}

func (r *Remotes) peer(n metadata.NodeID) *peer {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.peers[n]
}

// SetPeer implements Links.
func (r *Remotes) SetPeer(n metadata.NodeID, a Address) {
	if have := r.peer(n); have != nil {
		if have.address == a {
			return
		}
		r.RemovePeer(n)
	}
	p := &peer{id: n, address: a, meter: r.meterOf(n), snapshots: make(map[snapshot]struct{})}
	p.windows[control].open(r.options.Window / 4)
	p.windows[bulk].open(r.options.Window)
	for l := range numClasses {
		o := &outbound{remotes: r, peer: p, lane: l, pid: actor.NewPID(p.host(l), linkName), single: newSingle()}
		address, err := r.systems[l].Spawn(fmt.Sprintf("to-%d@%s-%d", n, p.host(l), r.spawned.Add(1)), o)
		if err != nil {
			r.options.Fatal(fmt.Errorf("remote: a link to node %d: %w", n, err))
			return
		}
		p.out[l] = address
	}
	r.mu.Lock()
	r.peers[n] = p
	p.connected.Store(r.dials[control].establishedStream(a.Control) != nil) // another peer may be there
	r.mu.Unlock()
	r.poke()
}

// meterOf returns the counts of a node, the same whenever it becomes a peer.
func (r *Remotes) meterOf(n metadata.NodeID) *peerMeter {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.meters[n]
	if m == nil {
		m = &peerMeter{}
		r.meters[n] = m
	}
	return m
}

// RemovePeer implements Links.
func (r *Remotes) RemovePeer(n metadata.NodeID) {
	r.mu.Lock()
	p := r.peers[n]
	delete(r.peers, n)
	r.mu.Unlock()
	if p == nil {
		return
	}
	for l, out := range p.out {
		out.Stop(func() { r.leave(trafficClass(l), p.host(trafficClass(l))) })
	}
}

// leave ends the connection to an address that nothing is sent to any more. Once more a little
// later: it may be about to be dialled. Another peer that is there keeps it.
func (r *Remotes) leave(l trafficClass, address string) {
	end := func() {
		if r.peerAt(l, address) == nil {
			r.dials[l].disconnect(address, func(bool) { r.forget(l, address) })
		}
	}
	end()
	time.AfterFunc(time.Second, func() {
		select {
		case <-r.stopping:
		default:
			end()
		}
	})
}

// peerAt returns a peer that is at an address, nil if none is.
func (r *Remotes) peerAt(l trafficClass, address string) *peer {
	for _, p := range r.all() {
		if p.host(l) == address {
			return p
		}
	}
	return nil
}

// hangUp ends the connection to an address, or the attempt to make one with all that waits for
// it. Protoactor makes a new one with the next message.
func (r *Remotes) hangUp(l trafficClass, address string) {
	select {
	case <-r.stopping:
		return
	default:
	}
	r.dials[l].disconnect(address, func(talked bool) {
		if !talked { // else it hears by the stream that it ended
			r.forget(l, address)
		}
	})
}

// forget has protoactor forget its connection to an address.
func (r *Remotes) forget(l trafficClass, address string) {
	r.systems[l].Protoactor().EventStream.Publish(&remote.EndpointTerminatedEvent{Address: address})
}

// Up implements Links.
func (r *Remotes) Up(n metadata.NodeID) bool {
	p := r.peer(n)
	return p != nil && p.up.Load()
}

// Stop implements Links.
func (r *Remotes) Stop() { r.stop.Do(r.end) }

func (r *Remotes) end() {
	close(r.stopping)
	r.done.Wait()
	r.asks.close()
	for l := range numClasses {
		r.dials[l].close()
		if r.listening[l] {
			r.remotes[l].Shutdown(false)
		}
		r.systems[l].Shutdown()
	}
}
