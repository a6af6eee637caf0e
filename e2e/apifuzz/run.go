package apifuzz

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Target is the node that is sent to, and how it is looked at.
type Target struct {
	Address string // for who logs in
	Open    string // for everybody
	// Alive is nil while the process runs.
	Alive func() error
	// Memory is what the process uses of its own, in bytes.
	Memory func() (int64, error)
	// Left tells what the node still holds of what clients made it take; "" if nothing.
	Left func(context.Context) (string, error)
	// Restart ends the process as an operator does, and starts it again.
	Restart func()
	// Errors are what the node has told operators as an error.
	Errors func() []string
	// Stacks writes down where all of the node's goroutines are, and returns the name of the file.
	Stacks func() string
}

// Limits are what the node must keep to.
type Limits struct {
	Answer time.Duration // for another client's request
	Memory int64         // bytes
	Settle time.Duration // for all to be given back after the last connection was closed
}

// Plan is what is sent.
type Plan struct {
	Seed    uint64
	Cases   int           // at most; 0: no bound
	For     time.Duration // at most; 0: no bound
	Clients int           // beside each other
	Only    string        // an API's name, or the beginning of one with its version
	Say     func(format string, args ...any)
}

// Report is what came of it.
type Report struct {
	Sent      int
	Memory    int64         // most bytes seen
	Longest   time.Duration // that another client waited
	LongestOf string        // what was sent meanwhile
	Honest    string        // how many honest requests were carried out, and why others were not
}

// errEnough ends a run that has sent what it was to.
var errEnough = errors.New("enough")

// Run sends hostile requests and watches. The error says what was sent when a limit was passed.
func Run(ctx context.Context, t Target, l Limits, p Plan) (Report, error) {
	w, err := newWitness(ctx, t.Open)
	if err != nil {
		return Report{}, err
	}
	paused := validreq.New(ctx, t.Open, "paused")
	paused.Anonymous = true
	defer paused.Close()
	if err := paused.Prepare(); err != nil { // now: later the node may have room for no topic
		return Report{}, err
	}
	r := &run{witness: w, target: t, limits: l, plan: p, now: make([]atomic.Value, p.Clients)}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var watching sync.WaitGroup
	watching.Go(func() { r.check(stop, r.witness.watch(ctx, l.Answer, r.sending)) })
	watching.Go(func() { r.check(stop, r.watchMemory(ctx)) })
	r.send(ctx, stop)
	if ctx.Err() == nil && p.Only == "" {
		r.check(stop, r.besiege(ctx, paused))
	}
	paused.Close()
	stop(errEnough)
	watching.Wait()
	report := Report{Sent: int(r.sent.Load()), Memory: r.memory.Load(), Longest: time.Duration(r.witness.longest.Load())}
	report.LongestOf, _ = r.witness.during.Load().(string)
	report.Honest = r.honesty.String()
	if err := context.Cause(ctx); err != nil && !errors.Is(err, errEnough) {
		return report, err
	}
	return report, errors.Join(r.honesty.enough(), r.settled(), r.readBack())
}

type run struct {
	target  Target
	limits  Limits
	plan    Plan
	witness *witness
	sent    atomic.Int64
	memory  atomic.Int64
	now     []atomic.Value // what each client sends
	honesty honesty
}

func (r *run) check(stop context.CancelCauseFunc, err error) {
	if err != nil {
		stop(err)
	}
}

// send has all clients send, until the plan is over.
func (r *run) send(ctx context.Context, stop context.CancelCauseFunc) {
	next := draw(r.plan)
	if r.plan.For > 0 {
		bounded, cancel := context.WithTimeout(ctx, r.plan.For)
		defer cancel()
		ctx = bounded
	}
	var sending sync.WaitGroup
	for i := range r.plan.Clients {
		sending.Go(func() { r.check(stop, r.client(ctx, i, next)) })
	}
	sending.Wait()
	for i := range r.now {
		r.now[i].Store("")
	}
}

func (r *run) client(ctx context.Context, i int, next func() (Case, bool)) error {
	h := validreq.New(ctx, r.target.Address, fmt.Sprint(i))
	defer h.Close()
	for ctx.Err() == nil {
		c, more := next()
		if !more {
			return nil
		}
		r.now[i].Store(c.String())
		err := r.try(ctx, h, c)
		if alive := r.target.Alive(); alive != nil {
			return fmt.Errorf("the node ended (%w) while this was sent: %s", alive, r.sending())
		}
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("%w while this was sent: %s", err, r.sending())
		}
		if n := r.sent.Add(1); n%1000 == 0 {
			r.plan.Say("%d requests, %d MiB of memory at most, others waited %s at most", n, r.memory.Load()>>20,
				time.Duration(r.witness.longest.Load()).Round(time.Millisecond))
		}
	}
	return nil
}

// try sends one case. An honest one, without extremes, is to be carried out; so is all that makes
// the others possible. That they are not is no fault of the node as such: what hostile requests do
// may be in their way for a while.
func (r *run) try(ctx context.Context, h *validreq.Client, c Case) error {
	request, err := c.request(h)
	switch {
	case err != nil:
		r.honesty.note(c.shape, err)
		return nil
	case len(c.settings) == 0:
		_, refused := h.Ask(request, c.shape.way.Refused)
		r.honesty.note(c.shape, refused)
	case size(reflect.ValueOf(request).Elem()) > 2*mostBytes:
		return nil // more than any node takes, and than the tests can hold
	default:
		err = h.Send(ctx, request)
	}
	if undo := h.Undo(c.shape.key); undo != nil {
		r.honesty.note(c.shape, fmt.Errorf("undone: %w", undo))
	}
	return err
}

// sending is what the clients send at the moment.
func (r *run) sending() (all string) {
	for i := range r.now {
		if s, ok := r.now[i].Load().(string); ok && s != "" {
			all += "\n  " + s
		}
	}
	return all
}

func (r *run) watchMemory(ctx context.Context) error {
	for ctx.Err() == nil {
		r.watchItself()
		if n, err := r.target.Memory(); err == nil {
			if r.memory.Store(max(r.memory.Load(), n)); n > r.limits.Memory {
				return fmt.Errorf("the node uses %d MiB of memory, %d are allowed, while this was sent: %s", n>>20, r.limits.Memory>>20, r.sending())
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(20 * time.Millisecond):
		}
	}
	return nil
}

// ownMemory is far more than the clients need for their largest requests.
const ownMemory = 8 << 30

// watchItself ends a process whose clients take the machine's memory, and tells with what. Nothing
// else stops a request that is being made, and the kernel would kill the process without a word.
func (r *run) watchItself() {
	if n, err := cluster.AnonymousMemory(os.Getpid()); err == nil && n > ownMemory {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("the hostile clients themselves use %d MiB with seed %d, for: %s", n>>20, r.plan.Seed, r.sending()))
	}
}

// settled waits until the node holds nothing any more of what clients made it take.
func (r *run) settled() error {
	ctx, cancel := context.WithTimeout(context.Background(), r.limits.Settle)
	defer cancel()
	left, err := "", error(nil)
	for ctx.Err() == nil {
		if left, err = r.target.Left(ctx); err == nil && left == "" {
			return nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(100 * time.Millisecond):
		}
	}
	return fmt.Errorf("%s after the last connection was closed the node still holds: %s (%v); its stacks are in %s",
		r.limits.Settle, left, err, r.target.Stacks())
}
