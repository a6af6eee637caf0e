package schemaregistry

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

const (
	// spareSlots is the number of tenants that can each run one job in a lane whose slots are in use.
	spareSlots = 2
	// A job is overdue after it has waited for overdueWait, or has run for RequestTimeout.
	overdueWait = validationTimeout / 2
)

// workPool divides CPU slots and memory among tenants, for jobs that cannot be interrupted. It
// serves tenants round-robin, and likewise the topics of a tenant. It is safe for concurrent use.
//
// The capacity applies to each tenant's load; see fairshare.Usage.Load. One job at a time may run
// outside the capacity, so that a job of any size eventually runs.
type workPool struct {
	runtime  actors.Runtime
	name     string
	capacity int64 // bytes

	mu        sync.Mutex
	usage     fairshare.Usage // excludes overLimit
	overLimit *job
	queues    []*tenantQueue // least recently served first; each has a running or waiting job
}

// lane is a class of jobs with its own CPU slots.
type lane struct {
	pool    *workPool
	slots   int
	running int // guarded by the pool's mutex
}

// tenantQueue holds a tenant's jobs in one lane.
type tenantQueue struct {
	lane    *lane
	tenant  fairshare.Tenant
	running []*job
	waiting [][]*job // a nonempty FIFO queue per topic, least recently served first
}

// job is a claim to a slot and to memory. Each belongs to a request, which bounds their number.
type job struct {
	queue   *tenantQueue
	topic   string
	bytes   int64
	started chan struct{} // closed when the job may run
	since   time.Time     // start of the wait or the run
}

// enqueue adds a job. The caller must release it, even if it never starts.
func (l *lane) enqueue(t fairshare.Tenant, topic string, bytes int64) *job {
	p := l.pool
	p.mu.Lock()
	defer p.mu.Unlock()

	i := slices.IndexFunc(p.queues, func(q *tenantQueue) bool { return q.lane == l && q.tenant == t })
	if i < 0 {
		i = len(p.queues)
		p.queues = append(p.queues, &tenantQueue{lane: l, tenant: t})
	}

	q := p.queues[i]
	j := &job{queue: q, topic: topic, bytes: bytes, started: make(chan struct{}), since: p.runtime.Now()}
	if i := q.indexOf(topic); i >= 0 {
		q.waiting[i] = append(q.waiting[i], j)
	} else {
		q.waiting = append(q.waiting, []*job{j})
	}

	p.dispatchLocked()
	return j
}

// release ends a running job or cancels a waiting job. j may be nil.
func (j *job) release() {
	if j == nil {
		return
	}

	q := j.queue
	p := q.lane.pool
	p.mu.Lock()
	defer p.mu.Unlock()

	if slices.Contains(q.running, j) {
		p.finishLocked(j)
	} else {
		q.removeWaiting(j)
	}

	if len(q.running)+len(q.waiting) == 0 {
		p.queues = without(p.queues, q)
	}
	p.dispatchLocked()
}

func (q *tenantQueue) indexOf(topic string) int {
	return slices.IndexFunc(q.waiting, func(jobs []*job) bool { return jobs[0].topic == topic })
}

func (q *tenantQueue) removeWaiting(j *job) {
	i := q.indexOf(j.topic)
	q.waiting[i] = without(q.waiting[i], j)
	if len(q.waiting[i]) == 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
}

func (q *tenantQueue) hasSlot() bool {
	l := q.lane
	if l.running < l.slots {
		return true
	}

	// Jobs cannot be interrupted, so a tenant without a running job may exceed the lane's slots.
	hasSpareSlot := q.tenant.Admin || l.running < l.slots+spareSlots
	return len(q.running) == 0 && hasSpareSlot
}

// dispatchLocked starts all jobs that may run.
func (p *workPool) dispatchLocked() {
	for j := p.nextLocked(); j != nil; j = p.nextLocked() {
		q := j.queue
		if p.fitsLocked(j) {
			p.usage.Add(q.tenant, j.bytes)
		} else {
			p.overLimit = j
		}

		q.removeWaiting(j)
		q.running = append(q.running, j)
		q.lane.running++
		p.rotateLocked(j)

		j.since = p.runtime.Now()
		close(j.started)
	}
}

func (p *workPool) nextLocked() *job {
	for _, q := range p.queues {
		if !q.hasSlot() {
			continue
		}
		for _, jobs := range q.waiting {
			if p.overLimit == nil || p.fitsLocked(jobs[0]) {
				return jobs[0]
			}
		}
	}
	return nil
}

func (p *workPool) fitsLocked(j *job) bool {
	return p.usage.Load(j.queue.tenant, p.capacity)+j.bytes <= p.capacity
}

func (p *workPool) finishLocked(j *job) {
	q := j.queue
	if p.overLimit == j {
		p.overLimit = nil
	} else {
		p.usage.Add(q.tenant, -j.bytes)
	}

	q.running = without(q.running, j)
	q.lane.running--
	p.rotateLocked(j) // prefers the tenants and topics that arrived while j ran
}

// rotateLocked gives the tenant and the topic of j the lowest priority.
func (p *workPool) rotateLocked(j *job) {
	q := j.queue
	p.queues = append(without(p.queues, q), q)
	if i := q.indexOf(j.topic); i >= 0 {
		jobs := q.waiting[i]
		q.waiting = append(slices.Delete(q.waiting, i, i+1), jobs)
	}
}

// without removes an item that must be in items.
func without[T comparable](items []T, item T) []T {
	i := slices.Index(items, item)
	return slices.Delete(items, i, i+1)
}

func (p *workPool) level() fairshare.Level {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.usage.Level(p.name, p.capacity)
}

// overdue returns the oldest overdue job, if any.
func (p *workPool) overdue() (oldest []host.OverdueJob) {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := p.runtime.Now()
	consider := func(j *job, running bool, limit time.Duration) {
		if age := now.Sub(j.since); age >= limit && (oldest == nil || age > oldest[0].Age) {
			oldest = []host.OverdueJob{{
				Pool: p.name, Tenant: j.queue.tenant.ID, Topic: j.topic, Running: running, Age: age,
			}}
		}
	}

	for _, q := range p.queues {
		for _, j := range q.running {
			consider(j, true, RequestTimeout)
		}
		for _, jobs := range q.waiting {
			consider(jobs[0], false, overdueWait)
		}
	}
	return oldest
}
