package replica

import (
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/partition"
)

// Producers counts the idempotent producers that all replicas of a node remember, and bounds them.
// Safe for any number of goroutines; nil bounds nothing.
type Producers struct {
	most int64
	held atomic.Int64

	mu      sync.Mutex    // held for producers that are new, and for no others
	halved  int64         // when brought was halved last, in ms since the epoch
	brought map[owner]int // who brought how many, the older ones for less
}

// ProducerBytes is what a producer takes in memory, about.
const ProducerBytes = 256

// leastProducers is how many a partition may remember however many others do.
const leastProducers = 128

// A producer id costs its client nothing: one that takes another for every batch, or invents them,
// would soon have all of them remembered, and nobody else's new producers would be taken for as
// long as that. So an eighth of the room is for others than who has brought as many lately.
const (
	othersShare = 8
	halveAfter  = 5 * 60_000 // ms: who filled the room is known for longer than producers stay
	mostOwners  = 10_000     // are told apart, and all others are one
)

// owner is a user from wherever it comes, or the network of one who has said no name.
type owner struct {
	who  authz.Principal
	from netip.Prefix
}

func ownerOf(c authz.Client) owner {
	if c.Principal != authz.Anonymous {
		return owner{who: c.Principal}
	}
	return owner{c.Principal, preauth.Network(c.Host)}
}

// NewProducers makes a count of at most so many.
func NewProducers(most int64) *Producers {
	return &Producers{most: most, brought: make(map[owner]int)}
}

// Held is how many are remembered.
func (p *Producers) Held() int64 { return p.held.Load() }

// limit is how many a partition may remember at the moment: as many as there is room for in all
// others together, so that no partition takes the whole of it. 0 is no limit.
func (p *Producers) limit() int {
	if p == nil {
		return 0
	}
	return int(min(max(p.most-p.held.Load(), leastProducers), partition.MostProducers))
}

// forAll is the part of the limit that anybody's producers may take.
func (p *Producers) forAll() int {
	limit := p.limit()
	return limit - limit/othersShare
}

// stage stages a client's records. Only where there is no room but what is for others does it
// matter whose they are.
func (p *Producers) stage(to *partition.Partition, m *Records, o partition.StageOptions, s *share, now func() int64) (partition.Staged, *protocol.Error) {
	o.Producers = p.forAll()
	at, err := to.Stage(m.Batches, o)
	if err == partition.ErrCrowded && !p.greedy(m.From, now()) {
		o.Producers = s.others(to.Producers(), p.limit(), now())
		if at, err = to.Stage(m.Batches, o); at.New {
			s.late++
		}
	}
	if at.New {
		p.bring(m.From, now())
	}
	return at, err
}

// share is what one replica has of the room.
type share struct {
	counted int // its producers, as they are counted in held
	// Its partition was filled when there was more room, and since then it took so many from those who
	// have brought few.
	late  int
	since int64 // ms since the epoch
}

// others is how many producers a partition that remembers now so many may have with those that are
// new and not greedy. However full it is, it has room for some in the time that old ones stay.
func (s *share) others(held, limit int, now int64) int {
	if passed := now - s.since; passed <= -halveAfter || passed >= halveAfter {
		s.late, s.since = 0, now
	}
	if held <= limit {
		return limit
	}
	return min(max(held-s.late+limit/othersShare, limit), partition.MostProducers)
}

// greedy reports whether a client has brought an eighth of all that there is room for. The node
// itself, which is the zero client, never has.
func (p *Producers) greedy(c authz.Client, now int64) bool {
	if p == nil || c == (authz.Client{}) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return int64(p.brought[p.known(c, now)]) >= max(min(p.most, partition.MostProducers)/othersShare, 1)
}

// bring counts a new producer.
func (p *Producers) bring(c authz.Client, now int64) {
	if p == nil || c == (authz.Client{}) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.brought[p.known(c, now)]++
}

// known returns as whom a client counts, and halves what was brought if it is time. The caller
// holds mu.
func (p *Producers) known(c authz.Client, now int64) owner {
	if passed := now - p.halved; passed <= -halveAfter || passed >= halveAfter {
		p.halved = now
		for o, n := range p.brought {
			if p.brought[o] = n / 2; n < 2 {
				delete(p.brought, o)
			}
		}
	}
	o := ownerOf(c)
	if _, ok := p.brought[o]; !ok && len(p.brought) >= mostOwners {
		return owner{}
	}
	return o
}

// note counts that a replica remembers now many.
func (p *Producers) note(s *share, now int) {
	if p != nil && s.counted != now {
		p.held.Add(int64(now - s.counted))
		s.counted = now
	}
}
