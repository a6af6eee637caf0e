package records

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// patience ends a context when records wait and none has been acknowledged for a time: the client
// itself would try again for ever. However many there are, or however slowly they come, it is
// enough that one is acknowledged now and then.
type patience struct {
	most    time.Duration
	mu      sync.Mutex
	waiting int
	late    *time.Timer
}

// patient returns a context that ends with the patience.
func patient(ctx context.Context, most time.Duration) (*patience, context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	p := &patience{most: most}
	p.late = time.AfterFunc(most, func() { cancel(unanswered(most)) })
	p.late.Stop()
	return p, ctx, func() { p.late.Stop(); cancel(nil) }
}

// sent is called for each record before it is written.
func (p *patience) sent() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting++; p.waiting == 1 {
		p.late.Reset(p.most)
	}
}

// answered is called once for each record that was sent.
func (p *patience) answered() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiting--; p.waiting == 0 {
		p.late.Stop()
	} else {
		p.late.Reset(p.most)
	}
}

// unanswered is that no record was acknowledged for a time.
type unanswered time.Duration

func (u unanswered) Error() string {
	return fmt.Sprintf("the cluster has acknowledged nothing for %v (--timeout); what was sent may have been written all the same", time.Duration(u))
}
