package transport

import (
	"math/bits"
	"sync"

	"google.golang.org/grpc/mem"
)

// bufferPool implements mem.BufferPool. It recycles outgoing Raft frames, which have a single
// recipient, and gRPC receive buffers. Unlike gRPC's pool it does not zero buffers, so callers must
// write every byte that is later read.
type bufferPool struct {
	sizes [maxBufferBits + 1]sync.Pool // of *[]byte, by the logarithm of their capacity
	onPut func([]byte)                 // optional test hook
}

const (
	minBufferBits = 11 // gRPC never returns buffers of 1 KiB or less
	maxBufferBits = 21 // larger buffers are rare and not pooled
)

var (
	frameBuffers                = &bufferPool{}
	_            mem.BufferPool = frameBuffers
)

// Get implements mem.BufferPool. The buffer contents are unspecified.
func (p *bufferPool) Get(size int) *[]byte {
	sizeBits := max(bits.Len(uint(max(size, 1)-1)), minBufferBits)
	if sizeBits > maxBufferBits {
		b := make([]byte, size)
		return &b
	}

	if b, ok := p.sizes[sizeBits].Get().(*[]byte); ok {
		*b = (*b)[:size]
		return b
	}
	b := make([]byte, size, 1<<sizeBits)
	return &b
}

// Put implements mem.BufferPool. The buffer must not be used afterwards.
func (p *bufferPool) Put(b *[]byte) {
	sizeBits := bits.Len(uint(cap(*b))) - 1
	if sizeBits < minBufferBits || sizeBits > maxBufferBits || cap(*b) != 1<<sizeBits {
		return
	}

	if p.onPut != nil {
		p.onPut((*b)[:cap(*b)])
	}
	p.sizes[sizeBits].Put(b)
}

// wrapForSend wraps a frame for gRPC. Raft frames have no other references and return to the pool
// after sending.
func (p *bufferPool) wrapForSend(data []byte) mem.Buffer {
	if len(data) < frameHeader || data[0] != frameVersion || frameKind(data[1]) != frameRaft {
		return mem.SliceBuffer(data)
	}
	return mem.NewBuffer(&data, p)
}
