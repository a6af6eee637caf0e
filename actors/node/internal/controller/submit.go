package controller

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// outcome is the answer to a forwarded command. JSON on the wire.
type outcome struct {
	Index           uint64           `json:"Index"`
	FirstProducerID int64            `json:"FirstProducerID"`
	TopicID         metadata.TopicID `json:"TopicID"`
	Code            int16            `json:"Code"`      // of a refused command, 0 if it was carried out
	Detail          string           `json:"Detail"`    // of a refused command
	NotLeader       bool             `json:"NotLeader"` // the asked node does not lead __meta; nothing was done
	// with NotLeader, which is all that other nodes are told: this one has no room
	Full    bool `json:"-"`
	Unknown bool `json:"Unknown"` // the command may or may not be carried out
}

func (o outcome) result() metadata.Result {
	r := metadata.Result{Index: o.Index, FirstProducerID: o.FirstProducerID, TopicID: o.TopicID}
	if o.Code != 0 {
		r.Err = &protocol.Error{Kafka: kerr.TypedErrorForCode(o.Code), Detail: o.Detail}
	}
	return r
}

func outcomeOf(r replica.CommandResult) outcome {
	switch {
	case r.Failed != nil && r.Proposed:
		return outcome{Unknown: true}
	case r.Failed != nil:
		return outcome{NotLeader: true}
	}
	o := outcome{Index: r.Index, FirstProducerID: r.FirstProducerID, TopicID: r.TopicID}
	if r.Err != nil {
		o.Code, o.Detail = r.Err.Kafka.Code, r.Err.Detail
	}
	return o
}

// errUnknownOutcome tells a client that it must look whether its change was made.
var errUnknownOutcome = protocol.Errorf(kerr.RequestTimedOut, "the leader of the metadata changed while the change was under way; look whether it was made")

// errTimeIsUp tells that a change was not made, as its time ended before its turn came.
var errTimeIsUp = protocol.Errorf(kerr.RequestTimedOut, "the time was up before the change could be made")

// submitRetry is the pause before another try to find the leader of __meta, if nothing is heard of
// one sooner.
const submitRetry = 50 * time.Millisecond

// Submit has a command committed by the metadata, from whichever node it is called on, and returns
// its result once this node's image contains it.
func (o *Controller) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	return o.retryOnLeader(ctx, func() (outcome, error) { return o.submitOnce(ctx, c) })
}

// retryOnLeader calls attempt until a metadata leader accepts the request, then waits until the local image includes
// the result. It never retries an attempt whose outcome is unknown.
func (o *Controller) retryOnLeader(ctx context.Context, attempt func() (outcome, error)) (metadata.Result, error) {
	for {
		if ctx.Err() != nil { // else it might still be made after its client was told that it was not
			return metadata.Result{}, errTimeIsUp
		}
		got, err := attempt()
		switch {
		case err == nil && got.Unknown:
			return metadata.Result{}, errUnknownOutcome
		case err == nil && !got.NotLeader:
			return got.result(), o.awaitSeen(ctx, got)
		case err != nil && !errors.Is(err, errNoMetaLeader):
			return metadata.Result{}, timedOut(err)
		}
		switch o.nodeCtx.Wait(submitRetry, o.Leaders.News().Changed(), ctx.Done(), o.nodeCtx.Stopping) {
		case 1:
			return metadata.Result{}, notTaken(got.Full)
		case 2:
			return metadata.Result{}, protocol.Errorf(kerr.CoordinatorNotAvailable, "this node is stopping")
		}
	}
}

// notTaken is why a change was not made by the end of its time.
func notTaken(full bool) error {
	if full {
		return protocol.Errorf(kerr.RequestTimedOut, "there was no room for the change in time: too many others wait to become durable")
	}
	return protocol.Errorf(kerr.RequestTimedOut, "no leader of the metadata was found in time: a majority of the nodes that hold it must be up")
}

func timedOut(err error) error {
	return protocol.Errorf(kerr.RequestTimedOut, "the leader of the metadata did not answer: %v", err)
}

var errNoMetaLeader = errors.New("node: the leader of __meta is not known")

// submitOnce tries the leader that is known now.
func (o *Controller) submitOnce(ctx context.Context, c metadata.Command) (outcome, error) {
	leader := o.nodeCtx.MetaLeader()
	if leader == -1 {
		return outcome{}, errNoMetaLeader
	}
	body, err := c.Encode()
	if err != nil {
		return outcome{Code: protocol.Code(err), Detail: err.Error()}, nil
	}
	if leader == o.nodeCtx.ID {
		return o.submitHere(ctx, c, len(body))
	}
	return submitQuestion.Call(ctx, o.nodeCtx.Transport, leader, proposal{c, body})
}

func (o *Controller) submitHere(ctx context.Context, c metadata.Command, size int) (outcome, error) {
	return o.awaitOutcome(ctx, func(done func(outcome)) { o.propose(c, size, done) })
}

// awaitOutcome starts an asynchronous operation and waits for its outcome or for ctx to end.
func (o *Controller) awaitOutcome(ctx context.Context, start func(done func(outcome))) (outcome, error) {
	done := make(chan struct{})
	var out outcome
	start(func(got outcome) { out = got; close(done) })
	if o.nodeCtx.Wait(actors.Forever, done, ctx.Done()) == 1 {
		return outcome{}, ctx.Err()
	}
	return out, nil
}

// propose gives a command of so many bytes to this node's replica of __meta, if there is room and
// every node can read it.
func (o *Controller) propose(c metadata.Command, size int, done func(outcome)) {
	if err := o.nodeCtx.Image().Unreadable(&c); err != nil {
		done(outcome{Code: err.Kafka.Code, Detail: err.Detail})
		return
	}
	give, err := o.sizeLimiter.admit(&c, o.nodeCtx.Image)
	if err != nil {
		done(outcome{Code: err.Kafka.Code, Detail: err.Detail})
		return
	}
	o.proposeWeighed(c, size, func(got outcome) {
		give()
		done(got)
	})
}

// proposeWeighed is propose for a command that the metadata has room for.
func (o *Controller) proposeWeighed(c metadata.Command, size int, done func(outcome)) {
	if !o.proposals.tryAcquire(size) {
		done(outcome{NotLeader: true, Full: true})
		return
	}
	meta := o.nodeCtx.MetaReplica()
	if meta == nil {
		o.proposals.release(size)
		done(outcome{NotLeader: true})
		return
	}
	answer := func(r replica.CommandResult) {
		o.proposals.release(size)
		done(outcomeOf(r))
	}
	o.afterSkip(meta.Command, func(r replica.CommandResult) {
		if r.Failed != nil {
			answer(replica.CommandResult{Failed: r.Failed}) // nothing became of c
			return
		}
		meta.Command(&replica.Command{Command: c, Done: answer})
	})
}

// proposal is a command as it is forwarded: with how it is written, for as long as its handler is
// called.
type proposal struct {
	command metadata.Command
	body    []byte
}

// submitQuestion forwards a command to the node that leads the metadata.
var submitQuestion = rpc.Method[proposal, outcome]{
	Name: "submit",
	Request: rpc.Codec[proposal]{
		Encode: func(p proposal) ([]byte, error) { return p.body, nil },
		Decode: func(b []byte) (proposal, error) {
			c, err := metadata.Decode(b)
			return proposal{c, b}, err
		},
	},
}

func (o *Controller) submitted(_ metadata.NodeID, p proposal, reply func(outcome, error)) {
	o.propose(p.command, len(p.body), func(got outcome) { reply(got, nil) })
}

// awaitSeen waits until this node's image contains the entry of __meta that had an outcome.
func (o *Controller) awaitSeen(ctx context.Context, got outcome) error {
	switch err := o.nodeCtx.WaitUntil(ctx, &o.nodeCtx.ImageChanged, func() bool { return o.nodeCtx.Image().Index >= got.Index }); {
	case err == nil:
		return nil
	case got.Code != 0:
		return protocol.Errorf(kerr.RequestTimedOut, "nothing was changed (%s), and this node has not seen that yet", got.Detail)
	}
	return protocol.Errorf(kerr.RequestTimedOut, "the change was made, but this node has not seen it yet")
}
