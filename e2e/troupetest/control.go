package troupetest

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
)

// Control registers f to intercept client requests of every API before a broker handles them. It
// behaves like Control in franz-go's kfake package.
//
// If f returns true, the client receives the response, or its connection is closed if the error is
// not nil. If both are nil, the client receives no response. If f returns false, the request passes
// to the next control function and finally to the broker.
//
// A function that returns true is removed unless it called [Cluster.KeepControl]. A function that
// returns false remains unless it called [Cluster.DropControl]. Control functions run one at a
// time, except during [Cluster.SleepControl]. They may register more functions and call other
// Cluster methods.
func (c *Cluster) Control(f func(kmsg.Request) (kmsg.Response, error, bool)) { c.ControlKey(-1, f) }

// ControlKey is like [Cluster.Control] for one API key, such as int16(kmsg.Produce). These
// functions run before those registered with Control.
func (c *Cluster) ControlKey(key int16, f func(kmsg.Request) (kmsg.Response, error, bool)) {
	c.controls.add(&controlFunc{key: key, fn: f})
}

// KeepControl retains the calling control function even if it returns true.
func (c *Cluster) KeepControl() { c.controls.withCurrentCall(func(s *controlCall) { s.keep = true }) }

// DropControl removes the calling control function regardless of its result.
func (c *Cluster) DropControl() { c.controls.withCurrentCall(func(s *controlCall) { s.drop = true }) }

// CurrentNode returns the ID of the broker that received the intercepted request, or -1 outside a
// control function.
func (c *Cluster) CurrentNode() int32 {
	id := int32(-1)
	c.controls.withCurrentCall(func(s *controlCall) { id = s.node })
	return id
}

// SleepControl suspends the calling control function until wakeup returns or the client
// disconnects. Meanwhile any control function, including the caller, can run for other connections.
// Later requests on the same connection wait.
func (c *Cluster) SleepControl(wakeup func()) { c.controls.sleep(wakeup) }

// controlFunc is a registered request interceptor.
type controlFunc struct {
	key int16 // API key, or -1 for all APIs
	fn  func(kmsg.Request) (kmsg.Response, error, bool)
}

// controlCall is the state of one invocation of a control function.
type controlCall struct {
	node         int32
	disconnected <-chan struct{} // closed when the client disconnects
	keep, drop   bool
}

// controlRegistry holds a cluster's control functions. The zero value is empty.
type controlRegistry struct {
	runMu    sync.Mutex // held while a control function runs
	sleeping atomic.Int32

	mu      sync.Mutex
	funcs   []*controlFunc
	current *controlCall // running invocation, or nil
}

func (cr *controlRegistry) add(c *controlFunc) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	cr.funcs = append(cr.funcs, c)
}

func (cr *controlRegistry) remove(c *controlFunc) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	cr.funcs = slices.DeleteFunc(slices.Clone(cr.funcs), func(other *controlFunc) bool { return other == c })
}

// funcsForKey returns the control functions for an API key, in call order.
func (cr *controlRegistry) funcsForKey(key int16) (all []*controlFunc) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	for _, k := range []int16{key, -1} {
		for _, c := range cr.funcs {
			if c.key == k {
				all = append(all, c)
			}
		}
	}
	return all
}

// withCurrentCall applies f to the running invocation, if any, while holding cr.mu.
func (cr *controlRegistry) withCurrentCall(f func(*controlCall)) {
	cr.mu.Lock()
	defer cr.mu.Unlock()
	if cr.current != nil {
		f(cr.current)
	}
}

// enterCall acquires runMu to start or resume an invocation. leaveCall releases it.
func (cr *controlRegistry) enterCall(s *controlCall) {
	cr.runMu.Lock()
	cr.mu.Lock()
	defer cr.mu.Unlock()
	cr.current = s
}

func (cr *controlRegistry) leaveCall() {
	cr.mu.Lock()
	cr.current = nil
	cr.mu.Unlock()
	cr.runMu.Unlock()
}

func (cr *controlRegistry) sleep(wakeup func()) {
	var s *controlCall
	cr.withCurrentCall(func(current *controlCall) { s = current })
	if s == nil {
		return
	}

	cr.leaveCall()
	defer cr.enterCall(s)
	cr.sleeping.Add(1)
	defer cr.sleeping.Add(-1)

	awake := make(chan struct{})
	go func() { defer close(awake); wakeup() }()
	select {
	case <-awake:
	case <-s.disconnected:
	}
}

// interceptRequest passes a request to the control functions and reports whether any handled it.
func (cr *controlRegistry) interceptRequest(id int, r *server.Request, p *server.Pending) bool {
	for _, c := range cr.funcsForKey(r.Body.Key()) {
		call := &controlCall{node: int32(id), disconnected: r.Connection.Closed}
		response, err, handled := cr.invokeFunc(c, call, r.Body)
		if handled {
			sendControlResponse(r.Body, p, response, err)
			return true
		}
	}
	return false
}

func (cr *controlRegistry) invokeFunc(
	c *controlFunc, s *controlCall, r kmsg.Request,
) (response kmsg.Response, err error, handled bool) {
	cr.enterCall(s)
	defer cr.leaveCall()

	if !slices.Contains(cr.funcsForKey(c.key), c) {
		return nil, nil, false // removed while this request waited for runMu
	}

	response, err, handled = c.fn(r)
	isUsedUp := handled && !s.keep
	if s.drop || isUsedUp {
		cr.remove(c)
	}
	return response, err, handled
}

// sendControlResponse completes a request with the result of a control function.
func sendControlResponse(r kmsg.Request, p *server.Pending, response kmsg.Response, err error) {
	produce, _ := r.(*kmsg.ProduceRequest)
	expectsNoResponse := produce != nil && produce.Acks == 0
	switch {
	case err != nil:
		p.Reject(fmt.Errorf("%w: %w", server.ErrUnavailable, err))
	case response == nil || expectsNoResponse:
		p.Resolve(nil)
	default:
		response.SetVersion(r.GetVersion())
		p.Resolve(response)
	}
}

// controlHandler runs control functions before the broker's request handler.
type controlHandler struct {
	server.Handler
	id       int
	controls *controlRegistry
}

// Handle implements server.Handler.
func (h controlHandler) Handle(r *server.Request, p *server.Pending) {
	if r.ClientID == internalClientID || !h.controls.interceptRequest(h.id, r, p) {
		h.Handler.Handle(r, p)
	}
}

// wrapEnv returns a copy of w whose Kafka server runs the control functions.
func (cr *controlRegistry) wrapEnv(w node.Env, id int) node.Env {
	wrapped := w
	wrapped.Server = func(o server.Options) (node.Server, error) {
		o.Handler = controlHandler{Handler: o.Handler, id: id, controls: cr}
		return w.Server(o)
	}
	return wrapped
}
