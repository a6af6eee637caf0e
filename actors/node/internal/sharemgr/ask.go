package sharemgr

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// How long a coordinator is asked again if it moves or does not answer: about an election. Members
// wait for it whose reports it is to keep.
const (
	askWithin = 5 * time.Second
	askAgain  = 20 * time.Millisecond // at first, and at most sixteen times as long
)

// State has the coordinator of a state, wherever it is, carry out a command. done is called once,
// on any goroutine; State does not block.
//
// What is not there is made only of a group that has begun to read the partition: nobody could
// delete the state of another one.
func (s *Shares) State(c sharestate.Command, done sharestate.Outcome) {
	until := s.here.Now().Add(askWithin)
	if c.Act != sharestate.Read {
		s.do(c, until, done)
		return
	}
	first := c
	first.There = true
	s.do(first, until, func(is sharestate.State, err *kerr.Error) {
		if err == kerr.GroupIDNotFound || err == nil && is.Uninitialized() {
			s.initialize(c, until, done)
			return
		}
		done(is, err)
	})
}

// initialize executes a Read command for a state that is missing or uninitialized. For an added
// partition, it also persists start offset 0. Otherwise the caller applies the group's reset policy.
func (s *Shares) initialize(read sharestate.Command, until time.Time, done sharestate.Outcome) {
	s.begun(read.Key, until, func(added bool, err *kerr.Error) {
		if err != nil {
			done(sharestate.State{}, err)
			return
		}
		s.do(read, until, func(state sharestate.State, err *kerr.Error) {
			if err != nil || !added || !state.Uninitialized() {
				done(state, err)
				return
			}
			state.Start = 0
			s.do(sharestate.Command{Act: sharestate.Write, Key: read.Key, Is: state}, until, done)
		})
	})
}

// do has a command carried out by the coordinator of its state.
func (s *Shares) do(c sharestate.Command, until time.Time, done sharestate.Outcome) {
	e := &errand[sharestate.State]{
		Shares: s, topic: metadata.ShareGroupState, key: c.Key.String(), until: until, done: done,
		here: func(done func(sharestate.State, *kerr.Error)) { s.doHere(c, done) },
		there: func(at metadata.NodeID) (sharestate.State, *kerr.Error) {
			got, err := ask(s, shareQuestion, at, c, until)
			if err != nil {
				return sharestate.State{}, kerr.CoordinatorNotAvailable
			}
			return got.State, kerr.TypedErrorForCode(got.Code)
		},
	}
	e.run(askAgain)
}

// errand is what the coordinator of a key is to do, on whichever node it is.
type errand[T any] struct {
	*Shares
	topic, key string
	here       func(done func(T, *kerr.Error))
	there      func(at metadata.NodeID) (T, *kerr.Error)
	until      time.Time
	done       func(T, *kerr.Error)
}

func (e *errand[T]) run(pause time.Duration) {
	here := e.Shares.here
	outcome := func(got T, err *kerr.Error) {
		if !movable(err) || here.Stopped() || !here.Now().Add(pause).Before(e.until) {
			e.done(got, err)
			return
		}
		here.After(pause, func() { e.run(min(2*pause, 16*askAgain)) })
	}
	var none T
	topic := here.Image().Topics[e.topic]
	if topic == nil {
		outcome(none, kerr.CoordinatorNotAvailable)
		return
	}
	l := e.options.Leader(topic.Partitions[coordination.PartitionOf(e.key, len(topic.Partitions))].RaftGroup)
	switch {
	case !l.Known:
		outcome(none, kerr.CoordinatorNotAvailable)
	case l.Node == here.ID:
		e.here(outcome)
	case !here.StartTask(func() { outcome(e.there(l.Node)) }):
		e.done(none, kerr.CoordinatorNotAvailable)
	}
}

// ask asks a coordinator on another node. That it does not answer says nothing of what it has done:
// a write that is sent again over the state as it was is refused then, and whoever sent it reads
// again.
func ask[Req, Resp any](s *Shares, q rpc.Method[Req, Resp], at metadata.NodeID, r Req, until time.Time) (Resp, error) {
	ctx, cancel := s.here.Timeout(s.here.Context, until.Sub(s.here.Now()))
	defer cancel()
	got, err := q.Call(ctx, s.here.Transport, at, r)
	if err != nil {
		s.here.Log.Debug("the coordinator of a share group, or of its states, could not be asked", "node", at, "question", q.Name, "error", err)
	}
	return got, err
}

// movable reports whether another coordinator, or the same one later, may say something else.
func movable(err *kerr.Error) bool {
	return err == kerr.NotCoordinator || err == kerr.CoordinatorNotAvailable || err == kerr.CoordinatorLoadInProgress
}
