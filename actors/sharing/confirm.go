package sharing

import (
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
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
	p.place.Replica.Send(&replica.Confirm{Epoch: p.epoch, Done: func(err *protocol.Error) {
		if err != nil {
			t.refuse(errUnled)
			return
		}
		host.handedOut(out.Acquired)
		t.Done(out)
	}})
}
