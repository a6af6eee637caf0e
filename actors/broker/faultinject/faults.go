// Package faultinject does to a running node what a test wants done: its clients' requests are dropped
// or answered late, its disk is full, its links are cut, and it passes for an older broker. A node
// that is started without it knows nothing of it.
package faultinject

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
)

// Faults are those of one node, through all its lives. The zero value has none. All methods are
// safe for any goroutine.
type Faults struct {
	// Dropped are requests that are to be dropped; several nodes may have them in common. Set before
	// World is called; nil: none ever are.
	Dropped *Drops
	// Spared is the client id of those whose requests have no faults; empty: nobody's.
	Spared string
	// Release is the release of Kafka that the node says it is; nil: none.
	Release *Release

	slow  atomic.Int64
	full  atomic.Bool
	off   atomic.Bool  // the disk has no power
	looks atomic.Int64 // at the disk, ever
	cuts  cuts
}

// World is a world whose nodes have the faults.
func (f *Faults) World(w node.Env) node.Env {
	inside := w
	inside.Server = func(o server.Options) (node.Server, error) {
		o.Handler = faultHandler{o.Handler, f}
		return w.Server(o)
	}
	inside.Store = f.store(w.Store)
	inside.Transport = f.cuts.around(w.Transport)
	return inside
}

// Slow has clients get every answer so much later than it is there, as over a long or a bad line. 0
// ends that.
func (f *Faults) Slow(d time.Duration) { f.slow.Store(int64(d)) }

// handler handles requests, with faults.
type faultHandler struct {
	server.Handler
	faults *Faults
}

// Handle implements server.Handler.
func (h faultHandler) Handle(r *server.Request, p *server.Pending) {
	if f := h.faults; f.Spared == "" || r.ClientID != f.Spared {
		lost := f.Dropped.take(r.Body.Key())
		if lost == request {
			p.Refuse(errDropped)
			return
		}
		i := server.Impairment{Delay: time.Duration(f.slow.Load())}
		if lost == answer {
			i.Lost = errDropped
		}
		if i != (server.Impairment{}) {
			p.Impair(i)
		}
	}
	if h.faults.Release != nil && r.Body.Key() == int16(kmsg.ApiVersions) {
		h.tell(r, p)
		return
	}
	h.Handler.Handle(r, p)
}
