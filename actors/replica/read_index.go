package replica

import (
	"slices"

	"github.com/troupe-mq/troupe/raft"
)

// ReadIndex requests the quorum-confirmed commit index from a replica in any role. The request is
// dropped if there is no leader or a message is lost, so the sender must time out and retry.
type ReadIndex struct {
	ID uint64 // unique across restarts
	// Done is called at most once. It must not block.
	Done func(index uint64)
}

// OnUndelivered implements actors.Request. A stopped replica drops the request, and the sender times out.
func (i *ReadIndex) OnUndelivered() {}

// maxPendingReads bounds the requests that await a response. The oldest is dropped first.
const maxPendingReads = 256

// pendingReads holds the ReadIndex requests that await a response, oldest first.
type pendingReads []*ReadIndex

func (p *pendingReads) add(m *ReadIndex) {
	if len(*p) == maxPendingReads {
		*p = slices.Delete(*p, 0, 1)
	}
	*p = append(*p, m)
}

// complete delivers each response to its request and to all older requests, for which the index is
// also valid. Responses with an unknown ID are ignored.
func (p *pendingReads) complete(responses []raft.ReadState) {
	for _, r := range responses {
		n := 1 + slices.IndexFunc(*p, func(m *ReadIndex) bool { return m.ID == r.ID })
		for _, m := range (*p)[:n] {
			m.Done(r.Index)
		}
		*p = slices.Delete(*p, 0, n)
	}
}
