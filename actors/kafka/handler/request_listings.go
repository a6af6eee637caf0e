package handler

import (
	"errors"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// listingQueues runs each tenant's listings one at a time. A listing scans the state of every local
// coordinator, so concurrent listings would fill the mailboxes in which all tenants' commits wait.
// The zero value is ready to use.
type listingQueues struct {
	mu       sync.Mutex
	byTenant map[fairshare.ID]*listingQueue // has no empty queues
}

type listingQueue struct {
	running actors.Semaphore
	length  int // running and waiting listings; guarded by listingQueues.mu
}

var errListingAbandoned = errors.New("the connection closed while its listing was queued")

// bindListing is like bindFunc, but queues each call after its tenant's earlier listings.
func bindListing(handle func(*Call)) func(*Table) func(*Call) {
	return func(t *Table) func(*Call) {
		return func(c *Call) { c.Go(func() { t.listings.run(c, handle) }) }
	}
}

// run blocks until handle has responded to c, or the connection has closed during the wait.
func (l *listingQueues) run(c *Call, handle func(*Call)) {
	queue := l.join(c.Tenant.ID)
	defer l.leave(c.Tenant.ID)

	runtime := c.Cluster.Runtime()
	if acquired := runtime.Wait(actors.Forever, queue.running, c.Connection.Closed) == 0; !acquired {
		c.CloseConnection(errListingAbandoned)
		return
	}
	defer queue.running.Release()

	responded := c.pending.Ready()
	handle(c)
	runtime.Wait(actors.Forever, responded)
}

func (l *listingQueues) join(tenant fairshare.ID) *listingQueue {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.byTenant == nil {
		l.byTenant = map[fairshare.ID]*listingQueue{}
	}
	if l.byTenant[tenant] == nil {
		l.byTenant[tenant] = &listingQueue{running: actors.NewSemaphore()}
	}
	l.byTenant[tenant].length++
	return l.byTenant[tenant]
}

func (l *listingQueues) leave(tenant fairshare.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()

	queue := l.byTenant[tenant]
	queue.length--
	if queue.length == 0 {
		delete(l.byTenant, tenant)
	}
}
