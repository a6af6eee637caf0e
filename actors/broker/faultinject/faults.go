// Package faultinject injects faults into a running node: dropped requests, delayed responses and
// appends, a full disk, power loss and network partitions. It can also emulate an older Kafka
// release. It wraps the node's environment, so other nodes are unaffected.
package faultinject

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
)

// Faults holds one node's injected faults, which persist across restarts. The zero value injects
// none. Its methods are safe for concurrent use.
type Faults struct {
	// Drops schedules dropped requests and responses. It may be nil or shared between nodes, and
	// must be set before calling WrapEnv.
	Drops *Drops
	// ExemptClientID, if not empty, identifies clients whose requests are never dropped or delayed.
	ExemptClientID string
	// Release, if not nil, is the Kafka release whose API versions the node advertises.
	Release *Release
	// Token, if not empty, is the bearer token that Handler requires.
	Token string

	responseDelay atomic.Int64
	diskFull      atomic.Bool
	powerOff      atomic.Bool  // disk writes fail
	diskChecks    atomic.Int64 // total DiskSpace calls
	blocklist     peerBlocklist
}

// WrapEnv returns a copy of w whose server, store and transport apply the faults.
func (f *Faults) WrapEnv(w node.Env) node.Env {
	wrapped := w
	wrapped.Server = func(o server.Options) (node.Server, error) {
		o.Handler = faultHandler{Handler: o.Handler, faults: f}
		return w.Server(o)
	}
	wrapped.Store = f.wrapStore(w.Store)
	wrapped.Transport = f.blocklist.wrapTransport(w.Transport)
	return wrapped
}

// SetResponseDelay adds latency d to every client response. Zero removes the delay.
func (f *Faults) SetResponseDelay(d time.Duration) { f.responseDelay.Store(int64(d)) }

// faultHandler wraps a Kafka request handler with fault injection.
type faultHandler struct {
	server.Handler
	faults *Faults
}

// Handle implements server.Handler.
func (h faultHandler) Handle(r *server.Request, p *server.Pending) {
	f := h.faults
	isExempt := f.ExemptClientID != "" && r.ClientID == f.ExemptClientID
	if !isExempt {
		action := f.Drops.nextAction(r.Body.Key())
		if action == dropRequest {
			p.Reject(errDropped)
			return
		}

		impairment := server.Impairment{Delay: time.Duration(f.responseDelay.Load())}
		if action == dropResponse {
			impairment.Lost = errDropped
		}
		if impairment != (server.Impairment{}) {
			p.Impair(impairment)
		}
	}

	if h.faults.Release != nil && r.Body.Key() == int16(kmsg.ApiVersions) {
		h.handleAPIVersions(r, p)
		return
	}
	h.Handler.Handle(r, p)
}
