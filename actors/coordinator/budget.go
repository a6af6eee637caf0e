package coordinator

import (
	"encoding/binary"
	"math"
	"sync"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// budget implements coordination.Budget for all of a node's state machines of one kind.
type budget struct {
	limit   int64 // 0 means unlimited
	reserve *coordination.Reserve

	mu    sync.Mutex
	usage fairshare.Usage
}

// reserveDivisor sets the size of a budget's reserve relative to its limit.
const reserveDivisor = 4

// newBudget returns a budget of limit bytes with a reserve, or an unlimited budget if limit is 0.
func newBudget(limit int64) *budget {
	b := &budget{limit: limit}
	if bytes := limit / reserveDivisor; bytes > 0 {
		b.reserve = &coordination.Reserve{Budget: &budget{limit: bytes}, Bytes: bytes, PoolBytes: limit}
	}
	return b
}

// Reserve implements coordination.Budget.
func (b *budget) Reserve() *coordination.Reserve { return b.reserve }

// Charge implements coordination.Budget.
func (b *budget) Charge(owner fairshare.ID, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.usage.Add(fairshare.Tenant{ID: owner}, bytes)
}

// Available implements coordination.Budget.
func (b *budget) Available(t fairshare.Tenant) int64 {
	if b.limit == 0 {
		return math.MaxInt64
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	return b.limit - b.usage.Load(t, b.limit)
}

func (b *budget) totalBytes() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usage.Total()
}

// Level measures the memory of all state machines as the named pool.
func (h *Host[C]) Level(pool string) fairshare.Level {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	return h.budget.usage.Level(pool, h.budget.limit)
}

// ownerHeader is the record header that persists coordination.Record.Owner as 8 big-endian bytes. It is
// omitted for the anonymous principal.
//
// Without a persisted owner, every reload would reset the tenants' usage. A header leaves the key
// and value in Kafka's format (ADR 21).
const ownerHeader = "owner"

// EncodeOwner returns the record headers that persist owner.
func EncodeOwner(owner fairshare.ID) []batch.Header {
	if owner == 0 {
		return nil
	}
	return []batch.Header{{Key: ownerHeader, Value: binary.BigEndian.AppendUint64(nil, uint64(owner))}}
}

// DecodeOwner is the inverse of EncodeOwner.
func DecodeOwner(headers []batch.Header) fairshare.ID {
	for _, h := range headers {
		if h.Key == ownerHeader && len(h.Value) == 8 {
			return fairshare.ID(binary.BigEndian.Uint64(h.Value))
		}
	}
	return 0
}
