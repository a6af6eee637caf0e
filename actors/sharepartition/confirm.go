package sharepartition

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// confirmAndDeliver completes a fetch after a quorum confirms leadership. A paused or partitioned
// leader may have been deposed, and acquisition performs no write that would reveal it. Without the
// check, it could deliver records already completed under the new leader.
//
// The wait ends no later than the leadership. If confirmation fails but the replica stays leader,
// the records are redelivered when their locks expire, as after a lost response.
func (a *actor) confirmAndDeliver(request *FetchRequest, out FetchResult) {
	if len(out.Acquired) == 0 {
		request.Done(out)
		return
	}

	if request.OnAcquired != nil {
		request.OnAcquired(out)
	}

	host := a.host
	a.target.Replica.Send(&replica.ConfirmLeadership{Epoch: a.epoch, Done: func(err *protocol.Error) {
		if err != nil {
			request.fail(errNotLeader)
			return
		}
		host.recordDeliveries(out.Acquired)
		request.Done(out)
	}})
}

// confirmRenewal makes a request with renewals also wait for leadership confirmation, after its
// other acknowledgements are durable. Renewals are not persisted, and a new leader does not know
// the lock owners.
func (a *actor) confirmRenewal(r *AckRequest) {
	if !slices.ContainsFunc(r.Acks, hasRenewal) {
		return
	}

	ref := a.target.Replica
	epoch := a.epoch
	done := r.Done
	r.Done = func(err *protocol.Error) {
		if err != nil {
			done(err)
			return
		}
		ref.Send(&replica.ConfirmLeadership{Epoch: epoch, Done: func(err *protocol.Error) {
			if err != nil {
				err = errNotLeader
			}
			done(err)
		}})
	}
}

func hasRenewal(ack sharedelivery.AckBatch) bool {
	return slices.Contains(ack.Types, int8(sharedelivery.Renew))
}
