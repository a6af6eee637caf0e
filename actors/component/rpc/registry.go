package rpc

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Registry maps RPC names to handlers. All handlers must be registered before the transport starts.
type Registry struct {
	nodeCtx  *nodectx.Node
	handlers map[string]handler
}

// handler is the type-erased handler of one RPC.
type handler struct {
	allowUnverified bool
	schema          Schema
	handle          func(from metadata.NodeID, body []byte, reply func([]byte, error))
}

// Schema lists the JSON types of an RPC for golden tests. A type is nil if the payload is empty or
// has a custom encoding.
type Schema struct {
	Name              string
	Request, Response reflect.Type
}

// NewRegistry returns an empty Registry.
func NewRegistry(nodeCtx *nodectx.Node) *Registry {
	return &Registry{nodeCtx: nodeCtx, handlers: make(map[string]handler)}
}

// AllowsUnverified reports whether an unverified node may call the named RPC.
func (r *Registry) AllowsUnverified(name string) bool { return r.handlers[name].allowUnverified }

// Names returns the sorted names of the registered RPCs.
func (r *Registry) Names() []string { return slices.Sorted(maps.Keys(r.handlers)) }

// Schema returns the JSON types of the named RPC.
func (r *Registry) Schema(name string) Schema { return r.handlers[name].schema }

// Dispatch passes an already authorized request to its handler. It does not retain body.
func (r *Registry) Dispatch(from metadata.NodeID, name string, body []byte, reply func([]byte, error)) {
	h, known := r.handlers[name]
	if !known {
		reply(nil, fmt.Errorf("node %d does not support RPC %q; it may be running an older version",
			r.nodeCtx.ID, name))
		return
	}
	h.handle(from, body, reply)
}

// Call implements Transport. Unlike the peer transport, it also serves calls to the local node.
func (r *Registry) Call(ctx context.Context, to metadata.NodeID, name string, body []byte) ([]byte, error) {
	if to != r.nodeCtx.ID {
		return r.nodeCtx.Transport.Call(ctx, to, name, body)
	}

	done := make(chan struct{})
	var resp []byte
	var callErr error
	r.Dispatch(to, name, body, func(b []byte, err error) {
		resp = b
		callErr = err
		close(done)
	})

	if r.nodeCtx.Wait(actors.Forever, done, ctx.Done()) == 1 {
		return nil, ctx.Err()
	}
	return resp, callErr
}

// Handle registers f as the handler. f runs on the peer connection's goroutine and must not block.
func (m Method[Req, Resp]) Handle(t *Registry, f func(from metadata.NodeID, r Req) (Resp, error)) {
	m.HandleAsync(t, func(from metadata.NodeID, r Req, reply func(Resp, error)) { reply(f(from, r)) })
}

// HandleInGoroutine registers f as the handler. Each call runs in its own node task, so f may
// block.
func (m Method[Req, Resp]) HandleInGoroutine(t *Registry, f func(from metadata.NodeID, r Req) (Resp, error)) {
	m.HandleAsync(t, func(from metadata.NodeID, r Req, reply func(Resp, error)) {
		serve := func() error {
			reply(f(from, r))
			return nil
		}

		// RunAs reports its only error, a panic.
		started := t.nodeCtx.StartTask(func() { _ = t.nodeCtx.RunAs("RPC "+m.Name, serve) })
		if !started {
			var zero Resp
			reply(zero, nodectx.ErrStopping)
		}
	})
}

// HandleAsync registers f as the handler. f must not block, and must eventually call reply exactly
// once.
func (m Method[Req, Resp]) HandleAsync(t *Registry, f func(from metadata.NodeID, r Req, reply func(Resp, error))) {
	if _, exists := t.handlers[m.Name]; exists {
		panic("rpc: duplicate handler for " + m.Name)
	}

	t.handlers[m.Name] = handler{
		allowUnverified: m.AllowUnverified,
		schema:          Schema{Name: m.Name, Request: m.Request.jsonType(), Response: m.Response.jsonType()},
		handle: func(from metadata.NodeID, body []byte, reply func([]byte, error)) {
			r, err := m.Request.decode(body)
			if err != nil {
				reply(nil, fmt.Errorf("decode request of RPC %q: %w", m.Name, err))
				return
			}

			f(from, r, func(resp Resp, err error) {
				if err != nil {
					reply(nil, err)
					return
				}
				reply(m.Response.encode(resp))
			})
		},
	}
}
