package controller

import (
	"context"
	"errors"

	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/component/metaclient"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type outcome = metaclient.Outcome

// placeRPC forwards a placement request to the metadata leader. The handler reports every failure in the outcome.
var placeRPC = rpc.Method[placeRequest, outcome]{Name: "place"}

type placeRequest struct {
	Request supervisor.Request `json:"Request"`
	Caller  fairshare.Tenant   `json:"Caller"`
}

// Place sends r to the supervisor on the metadata leader, which selects the nodes and commits the resulting command.
// Results, errors, retries and logging are the same as for Submit.
//
// Any node accepts topic creation. If each selected nodes from its own image, concurrent requests
// would all select the same least loaded node. The supervisor also counts the placements that are
// not applied yet. The leader proposes the command itself, because returning it to the sender would
// add a round trip, and the reservation would need an expiry time in case the sender fails
// (ADR 15).
func (pl *Placer) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	logOutcome := adminlog.TrackPlacement(ctx, pl.nodeCtx.Image(), r)
	result, err := pl.Metadata.RetryOnLeader(ctx, func() (outcome, error) { return pl.placeOnce(ctx, r) })
	logOutcome(result, err)
	return result, err
}

// placeOnce sends r to the current metadata leader.
func (pl *Placer) placeOnce(ctx context.Context, r supervisor.Request) (outcome, error) {
	switch leader := pl.nodeCtx.MetaLeader(); leader {
	case -1:
		return outcome{}, metaclient.ErrNoLeader
	case pl.nodeCtx.ID:
		return pl.Metadata.AwaitOutcome(ctx, func(done func(outcome)) { pl.placeAsLeader(ctx, r, done) })
	default:
		// Reject an oversized topic configuration here, because a transport error would be reported as a timeout.
		if _, err := (&metadata.Command{CreateTopic: r.CreateTopic}).Encode(); err != nil {
			return failedOutcome(err), nil
		}
		req := placeRequest{Request: r, Caller: metadata.CallerOf(ctx)}
		return placeRPC.Call(ctx, pl.nodeCtx.Transport, leader, req)
	}
}

func (pl *Placer) handlePlace(_ metadata.NodeID, r placeRequest, reply func(outcome, error)) {
	ctx := metadata.WithCaller(pl.nodeCtx.Context, r.Caller)
	pl.placeAsLeader(ctx, r.Request, func(got outcome) { reply(got, nil) })
}

// placeAsLeader places r and proposes the command to the local metadata replica. It does not block.
//
// A proposal does not wait for earlier commands to commit, so concurrent requests share a disk
// sync. The memory limit for pending proposals also bounds the number of reservations.
func (pl *Placer) placeAsLeader(ctx context.Context, r supervisor.Request, done func(outcome)) {
	actor := pl.supervisor.Load()
	if actor == nil || !pl.nodeCtx.IsMetaLeader() { // IsMetaLeader is false until a new leader's image is current
		done(outcome{NotLeader: true})
		return
	}

	actor.Place(r, func(c metadata.Command, release func(), err error) {
		if err != nil {
			done(failedOutcome(err))
			return
		}

		// The supervisor's reservation must last until the outcome is known. If it ended earlier, a
		// concurrent request would find these replicas neither in the reservations nor in the
		// image.
		finish := func(got outcome) {
			release()
			done(got)
		}
		c.Caller = metadata.CallerOf(ctx)
		switch body, err := c.Encode(); {
		case err != nil:
			finish(failedOutcome(err))
		case ctx.Err() != nil: // the request expired in the mailbox, or the node is stopping
			finish(outcome{NotLeader: true})
		default:
			pl.Metadata.Propose(c, len(body), finish)
		}
	})
}

// failedOutcome returns the outcome of a request that failed before its command was proposed.
func failedOutcome(err error) outcome {
	if errors.Is(err, supervisor.ErrStopped) {
		return outcome{NotLeader: true}
	}
	return outcome{Code: protocol.Code(err), Detail: *protocol.Detail(err)}
}
