package controller

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// outcome is the JSON response to a forwarded command.
type outcome struct {
	Index           uint64           `json:"Index"`
	FirstProducerID int64            `json:"FirstProducerID"`
	TopicID         metadata.TopicID `json:"TopicID"`
	Code            int16            `json:"Code"`      // Kafka error code; 0 if the command was applied
	Detail          string           `json:"Detail"`    // error message of a rejected command
	NotLeader       bool             `json:"NotLeader"` // the command was not proposed and can be retried
	// Full means that the proposal budget is exhausted. It is set together with NotLeader, which is
	// all that peers see.
	Full    bool `json:"-"`
	Unknown bool `json:"Unknown"` // the command may or may not be applied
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

// errUnknownOutcome means that the client must check whether its change was applied.
var errUnknownOutcome = protocol.Errorf(kerr.RequestTimedOut,
	"the metadata leader changed while the change was in flight; check whether it was applied")

// errExpiredBeforeSubmit means that the deadline passed before submission, so the change was not
// applied.
var errExpiredBeforeSubmit = protocol.Errorf(kerr.RequestTimedOut, "timed out before the change was submitted")

// submitRetryInterval is the delay between attempts to reach the metadata leader. A leader change
// ends the delay early.
const submitRetryInterval = 50 * time.Millisecond

// Submit commits a command to the metadata Raft group, forwarding it to the leader if necessary. It
// returns once the local image includes the result. The change is charged to metadata.CallerOf(ctx).
func (o *Controller) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	return o.retryOnLeader(ctx, func() (outcome, error) { return o.submitOnce(ctx, c) })
}

// retryOnLeader calls attempt until a metadata leader accepts the request, then waits until the local image includes
// the result. It never retries an attempt whose outcome is unknown.
func (o *Controller) retryOnLeader(ctx context.Context, attempt func() (outcome, error)) (metadata.Result, error) {
	for {
		if ctx.Err() != nil { // otherwise the change could be applied after the client saw it fail
			return metadata.Result{}, errExpiredBeforeSubmit
		}
		got, err := attempt()
		switch {
		case err == nil && got.Unknown:
			return metadata.Result{}, errUnknownOutcome
		case err == nil && !got.NotLeader:
			return got.result(), o.waitForApplied(ctx, got)
		case err != nil && !errors.Is(err, errNoMetaLeader):
			return metadata.Result{}, leaderTimeoutError(err)
		}
		switch o.nodeCtx.Wait(submitRetryInterval, o.Leaders.Updates().Changed(), ctx.Done(), o.nodeCtx.Stopping) {
		case 1:
			return metadata.Result{}, notAcceptedError(got.Full)
		case 2:
			return metadata.Result{}, protocol.Errorf(kerr.CoordinatorNotAvailable, "this node is stopping")
		}
	}
}

// notAcceptedError returns the error for a command that no leader accepted before the deadline.
func notAcceptedError(full bool) error {
	if full {
		return protocol.Errorf(kerr.RequestTimedOut,
			"timed out waiting for capacity: too many metadata changes are pending")
	}
	return protocol.Errorf(kerr.RequestTimedOut,
		"timed out waiting for a metadata leader: a majority of the metadata voters must be up")
}

func leaderTimeoutError(err error) error {
	return protocol.Errorf(kerr.RequestTimedOut, "the metadata leader did not respond: %v", err)
}

var errNoMetaLeader = errors.New("node: metadata leader is unknown")

// submitOnce sends c to the current metadata leader without retrying.
func (o *Controller) submitOnce(ctx context.Context, c metadata.Command) (outcome, error) {
	leader := o.nodeCtx.MetaLeader()
	if leader == -1 {
		return outcome{}, errNoMetaLeader
	}
	c.Caller = metadata.CallerOf(ctx)
	body, err := c.Encode()
	if err != nil {
		return outcome{Code: protocol.Code(err), Detail: err.Error()}, nil
	}
	if leader == o.nodeCtx.ID {
		return o.submitLocal(ctx, c, len(body))
	}
	return submitRPC.Call(ctx, o.nodeCtx.Transport, leader, proposal{c, body})
}

func (o *Controller) submitLocal(ctx context.Context, c metadata.Command, size int) (outcome, error) {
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

// propose proposes a command of size bytes to the local metadata replica, provided that every node
// can decode it and it fits the size limits.
func (o *Controller) propose(c metadata.Command, size int, done func(outcome)) {
	if err := o.nodeCtx.Image().CheckCommandSupported(&c); err != nil {
		done(outcome{Code: err.Kafka.Code, Detail: err.Detail})
		return
	}
	release, err := o.sizeLimiter.admit(&c, o.nodeCtx.Image)
	if err != nil {
		done(outcome{Code: err.Kafka.Code, Detail: err.Detail})
		return
	}
	o.proposeAdmitted(c, size, func(got outcome) {
		release()
		done(got)
	})
}

// proposeAdmitted proposes a command that has passed the metadata size check.
func (o *Controller) proposeAdmitted(c metadata.Command, size int, done func(outcome)) {
	if !o.proposals.tryAcquire(c.Caller, size) {
		done(outcome{NotLeader: true, Full: true})
		return
	}
	meta := o.nodeCtx.MetaReplica()
	if meta == nil {
		o.proposals.release(c.Caller, size)
		done(outcome{NotLeader: true})
		return
	}
	finish := func(r replica.CommandResult) {
		o.proposals.release(c.Caller, size)
		done(outcomeOf(r))
	}
	o.ensureIDsSkipped(meta.Command, func(r replica.CommandResult) {
		if r.Failed != nil {
			finish(replica.CommandResult{Failed: r.Failed}) // c was never proposed
			return
		}
		meta.Command(&replica.Command{Command: c, Done: finish})
	})
}

// proposal is a forwarded command and its encoding. body is valid only during the handler call.
type proposal struct {
	command metadata.Command
	body    []byte
}

// submitRPC forwards a command to the metadata leader.
var submitRPC = rpc.Method[proposal, outcome]{
	Name: "submit",
	Request: rpc.Codec[proposal]{
		Encode: func(p proposal) ([]byte, error) { return p.body, nil },
		Decode: func(b []byte) (proposal, error) {
			c, err := metadata.Decode(b)
			return proposal{c, b}, err
		},
	},
}

func (o *Controller) handleSubmit(_ metadata.NodeID, p proposal, reply func(outcome, error)) {
	o.propose(p.command, len(p.body), func(got outcome) { reply(got, nil) })
}

// waitForApplied blocks until the local image includes the outcome's log index.
func (o *Controller) waitForApplied(ctx context.Context, got outcome) error {
	switch err := o.nodeCtx.WaitUntil(ctx, &o.nodeCtx.ImageChanged, func() bool {
		return o.nodeCtx.Image().Index >= got.Index
	}); {
	case err == nil:
		return nil
	case got.Code != 0:
		return protocol.Errorf(kerr.RequestTimedOut,
			"nothing was changed (%s), and this node has not applied the result yet", got.Detail)
	}
	return protocol.Errorf(kerr.RequestTimedOut, "the change was committed, but this node has not applied it yet")
}
