package troupetest

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
)

// Control has a function see every request of a client, of whatever API, before its broker does. It
// works as that of kfake, franz-go's fake of a cluster, by the same name:
//
// If the function returns true the request is answered by the response, or its connection is closed
// if there is an error; if both are nil the client gets no answer. If it returns false the request
// goes on, to the next function and then to the broker.
//
// A function that has returned true is not called again, unless it has called KeepControl. One that
// returns false stays, unless it has called DropControl. Functions run one at a time, but for those
// that are in SleepControl. They may add others, and use the cluster.
func (c *Cluster) Control(f func(kmsg.Request) (kmsg.Response, error, bool)) { c.ControlKey(-1, f) }

// ControlKey is Control for the requests of one API, such as int16(kmsg.Produce). Functions for an
// API are called before those for all.
func (c *Cluster) ControlKey(key int16, f func(kmsg.Request) (kmsg.Response, error, bool)) {
	c.controls.add(&control{key: key, see: f})
}

// KeepControl has the function that calls it stay, though it will return true.
func (c *Cluster) KeepControl() { c.controls.mark(func(s *sight) { s.keep = true }) }

// DropControl has the function that calls it not be called again, whatever it returns.
func (c *Cluster) DropControl() { c.controls.mark(func(s *sight) { s.drop = true }) }

// CurrentNode is the id of the broker that got the request which the calling function sees; -1
// outside of such functions.
func (c *Cluster) CurrentNode() int32 {
	id := int32(-1)
	c.controls.mark(func(s *sight) { id = s.node })
	return id
}

// SleepControl lets other functions run until wakeup returns, or the client that waits is gone. The
// same function may be called for other requests meanwhile. What the client sends on the same
// connection waits.
func (c *Cluster) SleepControl(wakeup func()) { c.controls.sleep(wakeup) }

// control is a function that sees requests.
type control struct {
	key int16 // -1: of every API
	see func(kmsg.Request) (kmsg.Response, error, bool)
}

// sight is one call of such a function.
type sight struct {
	node       int32
	gone       <-chan struct{} // closed when the client is
	keep, drop bool
}

// controls are those of a cluster. The zero value has none.
type controls struct {
	turn   sync.Mutex // held by the function that runs
	asleep atomic.Int32

	mu  sync.Mutex
	all []*control
	now *sight // of the function that runs; nil if none does
}

func (cs *controls) add(c *control) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.all = append(cs.all, c)
}

func (cs *controls) remove(c *control) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.all = slices.DeleteFunc(slices.Clone(cs.all), func(other *control) bool { return other == c })
}

// of returns those for an API.
func (cs *controls) of(key int16) (all []*control) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, k := range []int16{key, -1} {
		for _, c := range cs.all {
			if c.key == k {
				all = append(all, c)
			}
		}
	}
	return all
}

// mark does something to the call that runs, if one does.
func (cs *controls) mark(f func(*sight)) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.now != nil {
		f(cs.now)
	}
}

// enter begins or goes on with a call, leave ends or interrupts it.
func (cs *controls) enter(s *sight) {
	cs.turn.Lock()
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.now = s
}

func (cs *controls) leave() {
	cs.mu.Lock()
	cs.now = nil
	cs.mu.Unlock()
	cs.turn.Unlock()
}

func (cs *controls) sleep(wakeup func()) {
	var s *sight
	if cs.mark(func(now *sight) { s = now }); s == nil {
		return
	}
	cs.leave()
	defer cs.enter(s)
	cs.asleep.Add(1)
	defer cs.asleep.Add(-1)
	awake := make(chan struct{})
	go func() { defer close(awake); wakeup() }()
	select {
	case <-awake:
	case <-s.gone:
	}
}

// handle has the functions see a request, and reports whether one has taken it.
func (cs *controls) handle(id int, r *server.Request, p *server.Pending) bool {
	for _, c := range cs.of(r.Body.Key()) {
		if response, err, taken := cs.call(c, &sight{node: int32(id), gone: r.Connection.Closed}, r.Body); taken {
			respond(r.Body, p, response, err)
			return true
		}
	}
	return false
}

func (cs *controls) call(c *control, s *sight, r kmsg.Request) (response kmsg.Response, err error, taken bool) {
	cs.enter(s)
	defer cs.leave()
	if !slices.Contains(cs.of(c.key), c) {
		return nil, nil, false // it was taken away while this request waited for its turn
	}
	if response, err, taken = c.see(r); s.drop || taken && !s.keep {
		cs.remove(c)
	}
	return response, err, taken
}

// respond answers a request as a function wants it.
func respond(r kmsg.Request, p *server.Pending, response kmsg.Response, err error) {
	produce, _ := r.(*kmsg.ProduceRequest)
	switch {
	case err != nil:
		p.Refuse(err)
	case response == nil || produce != nil && produce.Acks == 0: // who wants no answer gets none
		p.Resolve(nil)
	default:
		response.SetVersion(r.GetVersion())
		p.Resolve(response)
	}
}

// controlled is a broker's handler behind the functions that see its requests.
type controlled struct {
	server.Handler
	id       int
	controls *controls
}

// Handle implements server.Handler.
func (h controlled) Handle(r *server.Request, p *server.Pending) {
	if r.ClientID == ownClient || !h.controls.handle(h.id, r, p) {
		h.Handler.Handle(r, p)
	}
}

// world is a world whose clients' requests are seen by functions.
func (cs *controls) world(w node.Env, id int) node.Env {
	inside := w
	inside.Server = func(o server.Options) (node.Server, error) {
		o.Handler = controlled{o.Handler, id, cs}
		return w.Server(o)
	}
	return inside
}
