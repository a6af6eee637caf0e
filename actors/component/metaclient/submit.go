package metaclient

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Outcome is the JSON response to a forwarded command.
type Outcome struct {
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

func (o Outcome) result() metadata.Result {
	r := metadata.Result{Index: o.Index, FirstProducerID: o.FirstProducerID, TopicID: o.TopicID}
	if o.Code != 0 {
		r.Err = &protocol.Error{Kafka: kerr.TypedErrorForCode(o.Code), Detail: o.Detail}
	}
	return r
}

func outcomeOf(r replica.CommandResult) Outcome {
	switch {
	case r.Failed != nil && r.Proposed:
		return Outcome{Unknown: true}
	case r.Failed != nil:
		return Outcome{NotLeader: true}
	}

	o := Outcome{Index: r.Index, FirstProducerID: r.FirstProducerID, TopicID: r.TopicID}
	if r.Err != nil {
		o.Code = r.Err.Kafka.Code
		o.Detail = r.Err.Detail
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
// returns once the local image includes the result. The change is charged to
// metadata.CallerOf(ctx), and logged for adminlog.RequesterOf(ctx).
//
// A block of producer IDs is usable without the image, so that a pause of this node's disk delays
// no new producer.
func (cl *Client) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	attempt := func() (Outcome, error) { return cl.submitOnce(ctx, c) }
	if c.IsProducerIDBlock() {
		outcome, err := cl.retryUntilAccepted(ctx, attempt)
		return outcome.result(), err
	}

	logOutcome := adminlog.TrackCommand(ctx, cl.Image(), c)
	result, err := cl.RetryOnLeader(ctx, attempt)
	logOutcome(result, err)
	return result, err
}

// Commit is like Submit, but returns the rejection of a command as an error.
func (cl *Client) Commit(ctx context.Context, c metadata.Command) error {
	return metadata.CommandError(cl.Submit(ctx, c))
}

// RetryOnLeader calls attempt until a metadata leader accepts the request, then waits until the local image includes
// the result. It never retries an attempt whose outcome is unknown.
func (cl *Client) RetryOnLeader(ctx context.Context, attempt func() (Outcome, error)) (metadata.Result, error) {
	outcome, err := cl.retryUntilAccepted(ctx, attempt)
	if err != nil {
		return metadata.Result{}, err
	}
	return outcome.result(), cl.waitForApplied(ctx, outcome)
}

func (cl *Client) retryUntilAccepted(ctx context.Context, attempt func() (Outcome, error)) (Outcome, error) {
	for {
		if ctx.Err() != nil { // otherwise the change could be applied after the client saw it fail
			return Outcome{}, errExpiredBeforeSubmit
		}

		outcome, err := attempt()
		switch {
		case err == nil && outcome.Unknown:
			return Outcome{}, errUnknownOutcome
		case err == nil && !outcome.NotLeader:
			return outcome, nil
		case err != nil && !errors.Is(err, ErrNoLeader):
			// Only ErrNoLeader proves that nothing was sent. After any other error, the leader may
			// have proposed the command, and a retry could apply it twice.
			return Outcome{}, leaderTimeoutError(err)
		}

		switch cl.node.Wait(submitRetryInterval, cl.node.LeadersChanged.Changed(), ctx.Done(), cl.node.Stopping) {
		case 1: // ctx ended
			return Outcome{}, notAcceptedError(outcome.Full)
		case 2:
			return Outcome{}, protocol.Errorf(kerr.CoordinatorNotAvailable, "this node is stopping")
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

// ErrNoLeader is the error of an attempt that found no metadata leader. RetryOnLeader retries it.
var ErrNoLeader = errors.New("node: metadata leader is unknown")

// submitOnce sends c to the current metadata leader without retrying.
func (cl *Client) submitOnce(ctx context.Context, c metadata.Command) (Outcome, error) {
	leader := cl.node.MetaLeader()
	if leader == -1 {
		return Outcome{}, ErrNoLeader
	}

	c.Caller = metadata.CallerOf(ctx)
	body, err := c.Encode()
	if err != nil {
		return Outcome{Code: protocol.Code(err), Detail: err.Error()}, nil
	}

	if leader == cl.node.ID {
		return cl.submitLocal(ctx, c, len(body))
	}
	return submitRPC.Call(ctx, cl.node.Transport, leader, proposal{command: c, body: body})
}

func (cl *Client) submitLocal(ctx context.Context, c metadata.Command, size int) (Outcome, error) {
	return cl.AwaitOutcome(ctx, func(done func(Outcome)) { cl.Propose(c, size, done) })
}

// AwaitOutcome starts an asynchronous operation and waits for its outcome or for ctx to end.
func (cl *Client) AwaitOutcome(ctx context.Context, start func(done func(Outcome))) (Outcome, error) {
	done := make(chan struct{})
	var out Outcome
	start(func(got Outcome) {
		out = got
		close(done)
	})

	if cl.node.Wait(actors.Forever, done, ctx.Done()) == 1 {
		return Outcome{}, ctx.Err()
	}
	return out, nil
}

// Propose proposes a command of size bytes to the local metadata replica, provided that it fits
// the size limits.
func (cl *Client) Propose(c metadata.Command, size int, done func(Outcome)) {
	release, err := cl.admit(&c)
	if err != nil {
		done(Outcome{Code: err.Kafka.Code, Detail: err.Detail})
		return
	}

	cl.proposeAdmitted(c, size, func(got Outcome) {
		release()
		done(got)
	})
}

// admit reserves the replicas and the metadata size that c adds, until release is called.
func (cl *Client) admit(c *metadata.Command) (release func(), err *protocol.Error) {
	if err := cl.replicas.reserve(c, cl.node.Image); err != nil {
		return nil, err
	}

	releaseSize, err := cl.sizeLimiter.admit(c, cl.node.Image)
	if err != nil {
		cl.replicas.release(c)
		return nil, err
	}

	return func() {
		releaseSize()
		cl.replicas.release(c)
	}, nil
}

// proposeAdmitted proposes a command that has passed the metadata size check.
func (cl *Client) proposeAdmitted(c metadata.Command, size int, done func(Outcome)) {
	if !cl.proposals.tryAcquire(c.Caller, size) {
		done(Outcome{NotLeader: true, Full: true})
		return
	}

	meta := cl.node.MetaReplica()
	if meta == nil {
		cl.proposals.release(c.Caller, size)
		done(Outcome{NotLeader: true})
		return
	}

	finish := func(r replica.CommandResult) {
		cl.proposals.release(c.Caller, size)
		done(outcomeOf(r))
	}
	cl.ensureIDsSkipped(meta.Command, func(r replica.CommandResult) {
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
var submitRPC = rpc.Method[proposal, Outcome]{
	Name: "submit",
	Request: rpc.Codec[proposal]{
		Encode: func(p proposal) ([]byte, error) { return p.body, nil },
		Decode: func(b []byte) (proposal, error) {
			c, err := metadata.Decode(b)
			return proposal{command: c, body: b}, err
		},
	},
}

func (cl *Client) handleSubmit(_ metadata.NodeID, p proposal, reply func(Outcome, error)) {
	cl.Propose(p.command, len(p.body), func(got Outcome) { reply(got, nil) })
}

// waitForApplied blocks until the local image includes the outcome's log index.
func (cl *Client) waitForApplied(ctx context.Context, got Outcome) error {
	isApplied := func() bool { return cl.node.Image().Index >= got.Index }
	err := cl.node.WaitUntil(ctx, &cl.node.ImageChanged, isApplied)
	switch {
	case err == nil:
		return nil
	case got.Code != 0:
		return protocol.Errorf(kerr.RequestTimedOut,
			"nothing was changed (%s), and this node has not applied the result yet", got.Detail)
	}
	return protocol.Errorf(kerr.RequestTimedOut, "the change was committed, but this node has not applied it yet")
}
