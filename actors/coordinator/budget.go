package coordinator

import (
	"encoding/binary"
	"math"
	"sync"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// budget implements coordination.Budget for all of a node's state machines of one kind.
type budget struct {
	limit int64 // 0 means unlimited

	mu    sync.Mutex
	usage fairshare.Usage
}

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

// ownerHeader is the record header that persists coordination.Record.Owner as 8 big-endian bytes. It is
// omitted for the anonymous principal.
const ownerHeader = "owner"

func encodeOwner(owner fairshare.ID) []batch.Header {
	if owner == 0 {
		return nil
	}
	return []batch.Header{{Key: ownerHeader, Value: binary.BigEndian.AppendUint64(nil, uint64(owner))}}
}

func decodeOwner(headers []batch.Header) fairshare.ID {
	for _, h := range headers {
		if h.Key == ownerHeader && len(h.Value) == 8 {
			return fairshare.ID(binary.BigEndian.Uint64(h.Value))
		}
	}
	return 0
}
