package sharepartition

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// hand gives a member what was acquired for it, once a majority has said that the replica still
// leads. One that stood still, or was cut off, does not know that it was deposed, and acquiring
// writes nothing that could fail: it would hand out what is done with at the next leader.
//
// The wait ends with the leadership at the latest. If the replica cannot say and leads on, the
// records come again when their time is up, as those of an answer that was lost.
func (p *actor) hand(t *Take, out Taken) {
	if len(out.Acquired) == 0 {
		t.Done(out)
		return
	}
	if t.Held != nil {
		t.Held(out)
	}
	host := p.host
	p.place.Replica.Send(&replica.ConfirmLeadership{Epoch: p.epoch, Done: func(err *protocol.Error) {
		if err != nil {
			t.refuse(errUnled)
			return
		}
		host.handedOut(out.Acquired)
		t.Done(out)
	}})
}

// confirmRenewal has a report that renews wait for a majority, too, after what else it says is
// kept. Renewing writes nothing either, and the next leader does not know who has which records.
func (p *actor) confirmRenewal(r *Report) {
	if !slices.ContainsFunc(r.Verdicts, renews) {
		return
	}
	ref, epoch, done := p.place.Replica, p.epoch, r.Done
	r.Done = func(err *protocol.Error) {
		if err != nil {
			done(err)
			return
		}
		ref.Send(&replica.ConfirmLeadership{Epoch: epoch, Done: func(err *protocol.Error) {
			if err != nil {
				err = errUnled
			}
			done(err)
		}})
	}
}

func renews(j sharedelivery.AckBatch) bool {
	return slices.Contains(j.Types, int8(sharedelivery.Renew))
}
