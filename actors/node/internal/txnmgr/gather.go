package txnmgr

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/txn"
)

// Each question has the coordinator write down all partitions that the transaction has.
const (
	// mostJoins is how many questions of one transaction are under way from a node. Whatever it is
	// asked for beyond that goes together with the next question.
	mostJoins = 4
	// gatherFor is how long a join waits for the others of its request, which come by replicas of
	// their own. One whose batch is refused never comes.
	gatherFor = 2 * time.Millisecond
)

// joining is a partition that is asked for.
type joining struct {
	txn.Join
	done func(*kerr.Error)
}

// producing is a transaction that a producer has begun.
type producing struct {
	id       string
	producer int64
	epoch    int16
}

func producingOf(j txn.Join) producing {
	return producing{j.TransactionalID, j.ProducerID, j.ProducerEpoch}
}

// gatherer has joins of one transaction go together: those of one request, and all when they are
// many. A join is never answered by a question that left before it came: its partition looks out
// for a marker only from then on. Safe for any goroutine.
type gatherer struct {
	ask   func(all []joining, done func(*kerr.Error)) // all are of one transaction; does not block
	after func(time.Duration, func()) actors.Timer

	mu sync.Mutex
	by map[producing]*gathering // that have joins waiting or questions under way
}

// gathering is what a transaction waits for.
type gathering struct {
	asks    int
	waiting []joining // none unless some are expected, or mostJoins questions are under way
	rest    *rest     // nil if none are expected
}

// rest are the joins of a request that have not come yet.
type rest struct {
	joins int
	timer actors.Timer
}

// join asks for a partition, now or soon.
func (g *gatherer) join(j joining) {
	of := producingOf(j.Join)
	g.change(of, func(t *gathering) {
		t.waiting = append(t.waiting, j)
		if t.rest != nil {
			t.came()
		} else if j.Among > 1 {
			t.rest = g.expect(of, j.Among-1)
		}
	})
}

// came notes that one of those who were expected is there.
func (t *gathering) came() {
	if t.rest.joins--; t.rest.joins == 0 {
		t.rest.timer.Stop()
		t.rest = nil
	}
}

// expect begins the wait for so many joins.
func (g *gatherer) expect(of producing, joins int) *rest {
	r := &rest{joins: joins}
	r.timer = g.after(gatherFor, func() {
		g.change(of, func(t *gathering) {
			if t.rest == r {
				t.rest = nil
			}
		})
	})
	return r
}

// change changes what a transaction waits for, and puts the question that is due then, if any.
func (g *gatherer) change(of producing, change func(*gathering)) {
	all := g.due(of, change)
	if len(all) == 0 {
		return
	}
	g.ask(all, func(err *kerr.Error) {
		for _, j := range all {
			j.done(err)
		}
		g.change(of, func(t *gathering) { t.asks-- })
	})
}

// due makes a change, and takes the joins that are to be asked for after it.
func (g *gatherer) due(of producing, change func(*gathering)) (all []joining) {
	g.mu.Lock()
	defer g.mu.Unlock()
	t := g.by[of]
	if t == nil {
		t = &gathering{}
		g.by[of] = t
	}
	if change(t); len(t.waiting) > 0 && t.rest == nil && t.asks < mostJoins {
		all, t.waiting = t.waiting, nil
		t.asks++
	}
	if t.asks == 0 && len(t.waiting) == 0 {
		delete(g.by, of)
	}
	return all
}
