package redrive

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"
)

// Jobs carries out orders that take longer than anybody waits: one for a group at a time, and few
// in all. The zero value has none. All methods are safe for any goroutine.
type Jobs struct {
	mu      sync.Mutex
	all     map[key]*job
	closed  bool
	running sync.WaitGroup
}

// key is who has ordered something, and for which group: nobody else sees it, or stops it.
type key struct{ by, group string }

type job struct {
	Job
	stop context.CancelFunc
}

// Job is how an order stands.
type Job struct {
	Order
	Outcome
	Ended time.Time // zero while it goes on
	Err   error     // as Run returns it
}

// How many jobs may go on at a time, and how many are known, with those that have ended.
const mostRunning, mostKnown = 4, 32

// Why a job is not begun.
var (
	ErrBegun = errors.New("the letters of this group are being gone through already")
	ErrBusy  = errors.New("this node goes through the letters of too many groups, or is stopping: try another")
)

// Begin has an order carried out for somebody, in the place of their last one for the group. Unless
// there is an error, the Kafka client is closed when that is done.
func (j *Jobs) Begin(by string, c Client, o Order) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := j.room(o.Group); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	one := &job{Job{Order: o}, stop}
	j.all[key{by, o.Group}] = one
	j.running.Go(func() {
		defer c.Kafka.Close()
		defer stop()
		out, err := c.Run(ctx, o, func(out Outcome) { j.note(one, Job{Order: o, Outcome: out}) })
		j.note(one, Job{o, out, time.Now(), err})
	})
	return nil
}

// room tells why there is none for a job; else it makes some, of the one that ended first. The
// caller holds mu.
func (j *Jobs) room(group string) error {
	running, first := 0, (*job)(nil)
	for _, one := range j.all {
		switch {
		case one.Ended.IsZero() && one.Group == group:
			return ErrBegun
		case one.Ended.IsZero():
			running++
		case first == nil || one.Ended.Before(first.Ended):
			first = one
		}
	}
	switch {
	case j.closed || running >= mostRunning:
		return ErrBusy
	case j.all == nil:
		j.all = map[key]*job{}
	case len(j.all) >= mostKnown:
		maps.DeleteFunc(j.all, func(_ key, one *job) bool { return one == first })
	}
	return nil
}

func (j *Jobs) note(one *job, is Job) {
	j.mu.Lock()
	defer j.mu.Unlock()
	one.Job = is
}

// Of returns somebody's last job for a group, nil if there is none.
func (j *Jobs) Of(by, group string) *Job {
	j.mu.Lock()
	defer j.mu.Unlock()
	if one := j.all[key{by, group}]; one != nil {
		return new(one.Job)
	}
	return nil
}

// Writing reports whether anybody's job writes the records of a group's letters.
func (j *Jobs) Writing(group string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, one := range j.all {
		if one.Group == group && !one.Plan && one.Ended.IsZero() {
			return true
		}
	}
	return false
}

// Stop interrupts somebody's job for a group, if it goes on.
func (j *Jobs) Stop(by, group string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if one := j.all[key{by, group}]; one != nil {
		one.stop()
	}
}

// Close interrupts all jobs, and waits until they have remembered how far they are.
func (j *Jobs) Close() {
	j.mu.Lock()
	j.closed = true
	for _, one := range j.all {
		one.stop()
	}
	j.mu.Unlock()
	j.running.Wait()
}
