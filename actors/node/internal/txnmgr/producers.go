package txnmgr

import (
	"sync"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	producersBlock = 1000 // ids that are had at once
	producersLow   = producersBlock / 2
	// producersWithin is how long the metadata may take to give a block.
	producersWithin = 10 * time.Second
)

// producers hands out producer ids that no other node has, without waiting: another block is asked
// for while there are some left.
type producers struct {
	room *Transactions

	mu       sync.Mutex
	blocks   []block
	left     int
	fetching chan struct{} // closed when a block came or did not; nil if none is asked for
}

type block struct{ next, end int64 }

// next returns an id, or false if there is none now; then some are asked for.
func (p *producers) next() (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.left <= producersLow {
		p.fetch()
	}
	if p.left == 0 {
		return 0, false
	}
	p.left--
	id := p.blocks[0].next
	if p.blocks[0].next++; p.blocks[0].next == p.blocks[0].end {
		p.blocks = p.blocks[1:]
	}
	return id, true
}

// fetch asks for a block, by mu, unless that is under way.
func (p *producers) fetch() {
	if p.fetching != nil {
		return
	}
	over := make(chan struct{})
	if p.room.here.StartTask(func() { p.fetched(over) }) {
		p.fetching = over
	}
}

func (p *producers) fetched(over chan struct{}) {
	here := p.room.here
	ctx, cancel := here.Timeout(here.Context, producersWithin)
	defer cancel()
	result, err := p.room.Submit(ctx, metadata.Command{AllocateProducerIDs: &metadata.AllocateProducerIDs{Count: producersBlock}})
	if err == nil && result.Err != nil {
		err = result.Err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.blocks = append(p.blocks, block{result.FirstProducerID, result.FirstProducerID + producersBlock})
		p.left += producersBlock
	} else {
		here.Log.Warn("no producer ids for transactions could be had; it is tried again", "error", err)
	}
	p.fetching = nil
	close(over)
}

// Identified returns when there are producer ids to hand out, or none can be had soon. It may
// block.
func (t *Transactions) Identified() {
	p := &t.producers
	p.mu.Lock()
	if p.left == 0 {
		p.fetch()
	}
	over, none := p.fetching, p.left == 0
	p.mu.Unlock()
	if none && over != nil {
		t.here.Wait(producersWithin, over, t.here.Stopping)
	}
}
