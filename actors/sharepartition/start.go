package sharepartition

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharestate"
)

// sought tells where a group begins that has not been here.
type sought struct {
	asked  int
	offset int64
	err    error
}

// seek looks for the first record of so long ago. That may take much reading, and is done aside:
// the answer comes as a message.
func (p *actor) seek(ago time.Duration) {
	p.asked++
	p.phase = phaseSeeking
	asked, send, v := p.asked, p.send, p.place.Replica.View()
	since := p.host.options.Runtime.Now().Add(-ago).UnixMilli()
	p.host.options.Runtime.Go(func() {
		at, found, err := v.OffsetForTime(since, nil)
		if !found {
			at.Offset = v.HighWatermark
		}
		send(&sought{asked, at.Offset, err})
	})
}

// found begins there, or has the next who asks look again.
func (p *actor) found(s *sought) {
	if s.asked != p.asked || p.phase != phaseSeeking {
		return
	}
	if s.err != nil {
		err := protocol.Errorf(kerr.CoordinatorNotAvailable, "where the group begins cannot be found now: %v", s.err)
		p.abandon(err)
		p.unknown = err
		return
	}
	p.begin(s.offset)
}

// start is where a group begins that has not been here, unless that has to be looked for.
func (p *actor) start() int64 {
	v := p.place.Replica.View()
	if p.group.Earliest {
		return v.LogStart
	}
	return v.HighWatermark
}

// seeks reports whether it has to be looked for.
func (p *actor) seeks() bool { return p.state.Start == sharestate.Unset && p.group.Ago > 0 }
