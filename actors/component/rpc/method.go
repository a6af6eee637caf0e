// Package rpc provides typed RPCs between nodes. A Method is declared once, invoked with Call, and
// served by the handler registered in the node's Registry.
//
// Invariants: wire names are unique. Only verified cluster members may call a method, unless it
// sets AllowUnverified; the caller of Registry.Dispatch enforces this. Every request gets exactly
// one response.
//
// The wire format is stable across versions. Method names and JSON fields do not change. Fields may
// be added, and unknown fields are preserved in forwarded values (see metadata.Unmarshal).
package rpc

import (
	"context"
	"fmt"
	"reflect"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Method describes an inter-node RPC with its request and response types.
type Method[Req, Resp any] struct {
	Name string // wire name
	// AllowUnverified permits calls from nodes that are not yet verified as cluster members. Only
	// the handshake and join RPCs set it.
	AllowUnverified bool
	// Request and Response override the default JSON encoding. Empty is always encoded as zero
	// bytes.
	Request  Codec[Req]
	Response Codec[Resp]
}

// Empty is a request or response without a payload.
type Empty struct{}

// Codec encodes and decodes values. The zero value uses JSON.
type Codec[T any] struct {
	Encode func(T) ([]byte, error)
	Decode func([]byte) (T, error)
}

func (c Codec[T]) encode(v T) ([]byte, error) {
	switch _, isEmpty := any(v).(Empty); {
	case isEmpty:
		return nil, nil
	case c.Encode != nil:
		return c.Encode(v)
	}
	return metadata.Marshal(v)
}

func (c Codec[T]) decode(b []byte) (v T, err error) {
	switch _, isEmpty := any(v).(Empty); {
	case isEmpty:
		return v, nil
	case c.Decode != nil:
		return c.Decode(b)
	}
	return v, metadata.Unmarshal(b, &v)
}

// jsonType returns T if it is encoded as JSON, and nil otherwise.
func (c Codec[T]) jsonType() reflect.Type {
	if t := reflect.TypeFor[T](); c.Encode == nil && t != reflect.TypeFor[Empty]() {
		return t
	}
	return nil
}

// Transport sends an encoded request to a peer and returns the response.
type Transport interface {
	Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error)
}

// Call sends the request to a node and waits for the response or until ctx is done. An error from
// the remote handler is returned as a *transport.RemoteError.
func (m Method[Req, Resp]) Call(ctx context.Context, tr Transport, to metadata.NodeID, r Req) (Resp, error) {
	return m.CallWith(r, func(body []byte) ([]byte, error) { return tr.Call(ctx, to, m.Name, body) })
}

// CallWith is like Call but delivers the encoded request through send.
func (m Method[Req, Resp]) CallWith(r Req, send func(body []byte) ([]byte, error)) (resp Resp, err error) {
	body, err := m.Request.encode(r)
	if err != nil {
		return resp, err
	}

	b, err := send(body)
	if err != nil {
		return resp, err
	}

	if resp, err = m.Response.decode(b); err != nil {
		return resp, fmt.Errorf("decode response of RPC %q: %w", m.Name, err)
	}
	return resp, nil
}
