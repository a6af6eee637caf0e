package txn

import (
	"cmp"
	"container/list"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Config bounds transactions, mostly by Kafka's settings.
type Config struct {
	MaxTimeoutMS int32 // transaction.max.timeout.ms
	ExpirationMS int64 // transactional.id.expiration.ms
	// NextID hands out a producer id that nobody else has; false if there is none now.
	NextID func() (int64, bool)
	// Budget is the memory that transactional ids may take; nil does not bound it.
	Budget coordination.Budget
}

// Coordinator coordinates the transactions of one partition; it is a coordination.Core.
type Coordinator struct {
	coordination.Uncommitted
	writer  coordination.Writer
	memory  coordination.Account
	config  Config
	ids     map[string]*transaction
	open    map[string]*transaction // those of ids whose transaction is not over
	due     deadlines
	waiting waiting
	endings []*Ending
	forgettable
	joined int64 // the part of the memory that is for partitions
	swept  int64 // when all ids were looked at for some that expired; 0: not yet
}

// transaction is a transactional id, and its transaction if there is one.
type transaction struct {
	id string
	*entry
	// While it is open, when it is ended for it. While its end is decided, 0, or when it is tried
	// again to write that it is over.
	due int64
	at  int // its place among the deadlines, None if it has none
	// Its place among those that may be forgotten for others, nil if it has none.
	in    *list.List
	place *list.Element
	// why the transaction was ended; not known to a coordinator that takes over
	cause Cause
	// told is the ending that was handed out last, until the transaction is over
	told *Ending
}

// New makes a coordinator that knows no transactional ids.
func New(config Config) *Coordinator {
	c := &Coordinator{config: config, memory: coordination.NewAccount(config.Budget), ids: make(map[string]*transaction), open: make(map[string]*transaction)}
	c.writer = coordination.NewWriter(&c.Uncommitted, c.decode, 0)
	return c
}

// Replay implements coordination.Core.
func (c *Coordinator) Replay(by coordination.Producer, r coordination.Record) error {
	return c.writer.Replay(by, r)
}

// Loaded implements coordination.Core: what was decided is carried out, again if need be. A clock
// that was ahead gives a transaction no more than its time-out from now on.
func (c *Coordinator) Loaded(now int64) {
	for _, id := range slices.Sorted(maps.Keys(c.open)) {
		if t := c.open[id]; t.preparing() {
			c.endings = append(c.endings, t.tell())
		} else {
			c.due.set(t, min(t.due, now+int64(t.timeout)))
		}
	}
}

// Abandon implements coordination.Core.
func (c *Coordinator) Abandon(cause *kerr.Error) {
	c.Uncommitted.Abandon(cause)
	c.waiting.abandon(cause)
	c.endings = nil
	c.memory.Close()
}

// replace makes what a record says the state of an id; nil forgets it.
func (c *Coordinator) replace(id string, to *entry) {
	t := c.ids[id]
	switch {
	case t == nil && to == nil:
		return
	case t == nil:
		t = &transaction{id: id, entry: to, at: None}
		c.ids[id] = t
	case to == nil:
		c.due.set(t, 0)
		c.forgettable.remove(t)
		delete(c.ids, id)
		delete(c.open, id)
		c.charge(t, -1)
		return
	default:
		c.charge(t, -1)
	}
	same := t.at != None && t.state == ongoing // which is due when it was, by whatever clock
	t.entry = to
	c.charge(t, 1)
	if delete(c.open, id); !to.over() {
		c.open[id] = t
	}
	c.forgettable.note(t)
	switch {
	case to.state != ongoing:
		c.due.set(t, 0)
	case !same:
		c.due.set(t, to.started+int64(to.timeout))
	}
}

// charge takes the memory of an id, or gives it back for a sign of -1.
func (c *Coordinator) charge(t *transaction, sign int64) {
	c.memory.Charge(sign * t.bytes())
	c.joined += sign * t.joinedBytes()
}

// write makes an entry that of an id. If it returns an error nothing has changed.
func (c *Coordinator) write(id string, to *entry) *kerr.Error {
	return c.writer.Write(id, []coordination.Record{to.record(id)})
}

// Shift implements coordination.Core.
func (c *Coordinator) Shift(by int64) {
	for _, t := range c.due {
		t.due += by // all of them, so that their order stays
	}
	c.waiting.shift(by)
}

// Next implements coordination.Core.
func (c *Coordinator) Next() int64 {
	next := c.waiting.next()
	if len(c.due) > 0 && (next == 0 || c.due[0].due < next) {
		next = c.due[0].due
	}
	return next
}

// retryMS is how soon something is tried again that the log had no room for, or for which there was
// no producer id.
const retryMS = 1000

// Expire implements coordination.Core: transactions are aborted whose time is up.
func (c *Coordinator) Expire(now int64) {
	for len(c.due) > 0 && c.due[0].due <= now {
		t := c.due[0]
		var err *kerr.Error
		if t.preparing() {
			err = c.complete(now, t)
		} else {
			err = c.abort(now, t, t.epoch, TimedOut)
		}
		if err != nil {
			c.due.set(t, now+retryMS)
		}
	}
	c.waiting.expire(now)
}

const (
	sweepMS = 3_600_000 // between two looks for ids that expired
	// sweepMost is how many are forgotten at once; the others are at the next call.
	sweepMost = 10_000
)

// ApplyRetention implements coordination.Core: ids are forgotten that nobody has used for long, and
// that have no transaction.
func (c *Coordinator) ApplyRetention(now int64) {
	if c.swept != 0 && now >= c.swept && now-c.swept < sweepMS || !c.Writable() {
		return
	}
	var old []string
	for id, t := range c.ids {
		if t.over() && now-t.updated >= c.config.ExpirationMS {
			old = append(old, id)
		}
	}
	slices.SortFunc(old, cmp.Compare)
	if len(old) <= sweepMost {
		c.swept = now
	}
	for _, id := range old[:min(len(old), sweepMost)] {
		if c.write(id, nil) != nil {
			return // not now
		}
	}
}
