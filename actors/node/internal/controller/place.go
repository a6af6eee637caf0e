package controller

import (
	"context"
	"errors"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/metaclient"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type outcome = metaclient.Outcome

// placeRPC forwards a placement request to the metadata leader. The handler reports every failure in the outcome, so
// a transport.RemoteError means that the request did not reach the handler and had no effect.
var placeRPC = rpc.Method[supervisor.Request, outcome]{Name: "place"}

// tenantPlaceRPC is placeRPC for a request of an authenticated client.
var tenantPlaceRPC = rpc.Method[tenantPlaceRequest, outcome]{Name: "place-tenant"}

type tenantPlaceRequest struct {
	Request supervisor.Request `json:"Request"`
	Caller  fairshare.Tenant   `json:"Caller"`
}

// Place sends r to the supervisor on the metadata leader, which selects the nodes and commits the resulting command.
// Results, errors and retries are the same as for Submit.
func (o *Placer) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return o.Metadata.RetryOnLeader(ctx, func() (outcome, error) { return o.placeOnce(ctx, r) })
}

// placeOnce sends r to the current metadata leader.
func (o *Placer) placeOnce(ctx context.Context, r supervisor.Request) (outcome, error) {
	switch leader := o.nodeCtx.MetaLeader(); leader {
	case -1:
		return outcome{}, metaclient.ErrNoLeader
	case o.nodeCtx.ID:
		return o.Metadata.AwaitOutcome(ctx, func(done func(outcome)) { o.placeAsLeader(ctx, r, done) })
	default:
		// Reject an oversized topic configuration here, because a transport error would be reported as a timeout.
		if _, err := (&metadata.Command{CreateTopic: r.CreateTopic}).Encode(); err != nil {
			return failedOutcome(err), nil
		}
		got, err := o.callPlace(ctx, leader, r)
		if errors.As(err, new(*transport.RemoteError)) {
			return o.placeAndForward(ctx, r)
		}
		return got, err
	}
}

func (o *Placer) callPlace(ctx context.Context, leader metadata.NodeID, r supervisor.Request) (outcome, error) {
	if caller := metadata.CallerOf(ctx); caller != (fairshare.Tenant{}) {
		return tenantPlaceRPC.Call(ctx, o.nodeCtx.Transport, leader, tenantPlaceRequest{r, caller})
	}
	return placeRPC.Call(ctx, o.nodeCtx.Transport, leader, r)
}

func (o *Placer) handleTenantPlace(_ metadata.NodeID, r tenantPlaceRequest, reply func(outcome, error)) {
	o.placeAsLeader(metadata.WithCaller(o.nodeCtx.Context, r.Caller), r.Request, func(got outcome) { reply(got, nil) })
}

func (o *Placer) handlePlace(_ metadata.NodeID, r supervisor.Request, reply func(outcome, error)) {
	o.placeAsLeader(o.nodeCtx.Context, r, func(got outcome) { reply(got, nil) })
}

// placeAsLeader places r and proposes the command to the local metadata replica. It does not block.
func (o *Placer) placeAsLeader(ctx context.Context, r supervisor.Request, done func(outcome)) {
	actor := o.supervisor.Load()
	if actor == nil || !o.nodeCtx.IsMetaLeader() { // IsMetaLeader is false until a new leader's image is current
		done(outcome{NotLeader: true})
		return
	}
	actor.Place(r, func(c metadata.Command, release func(), err error) {
		if err != nil {
			done(failedOutcome(err))
			return
		}
		finish := func(got outcome) { release(); done(got) }
		c.Caller = metadata.CallerOf(ctx)
		switch body, err := c.Encode(); {
		case err != nil:
			finish(failedOutcome(err))
		case ctx.Err() != nil: // the request expired in the mailbox, or the node is stopping
			finish(outcome{NotLeader: true})
		default:
			o.Metadata.Propose(c, len(body), finish)
		}
	})
}

// placeAndForward is the fallback for a metadata leader that does not support placeRPC. The local supervisor places
// r, and the complete command is forwarded to the leader.
func (o *Placer) placeAndForward(ctx context.Context, r supervisor.Request) (outcome, error) {
	actor := o.supervisor.Load()
	if actor == nil {
		return outcome{NotLeader: true}, nil
	}
	var (
		command metadata.Command
		release func()
		err     error
	)
	// This wait is bounded: the actor never blocks, and it responds even after it has stopped.
	actors.AwaitAll(o.nodeCtx, func(done func()) {
		actor.Place(r, func(c metadata.Command, rel func(), e error) { command, release, err = c, rel, e; done() })
	})
	if err != nil {
		return failedOutcome(err), nil
	}
	defer release()
	if err := ctx.Err(); err != nil {
		return outcome{}, err
	}
	// Submit holds the reservation until the local image includes the command.
	result, err := o.Metadata.Submit(ctx, command)
	if result.Err != nil {
		return failedOutcome(result.Err), err
	}
	return outcome{Index: result.Index, TopicID: result.TopicID}, err
}

// failedOutcome returns the outcome of a request that failed before its command was proposed.
func failedOutcome(err error) outcome {
	if errors.Is(err, supervisor.ErrStopped) {
		return outcome{NotLeader: true}
	}
	return outcome{Code: protocol.Code(err), Detail: *protocol.Detail(err)}
}
