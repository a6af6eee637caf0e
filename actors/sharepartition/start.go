package sharepartition

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharestate"
)

// seekResult is the result of a start offset lookup by timestamp.
type seekResult struct {
	requestID int
	offset    int64
	err       error
}

// seekStartOffset finds the first record within lookback of now. The search can be slow, so it runs
// in the background and sends a seekResult.
func (p *actor) seekStartOffset(lookback time.Duration) {
	p.requestID++
	p.phase = phaseSeeking
	requestID, send, v := p.requestID, p.send, p.target.Replica.View()
	since := p.host.options.Runtime.Now().Add(-lookback).UnixMilli()
	p.host.options.Runtime.Go(func() {
		at, found, err := v.OffsetForTime(since, nil)
		if !found {
			at.Offset = v.HighWatermark
		}
		send(&seekResult{requestID, at.Offset, err})
	})
}

// onSeekResult initializes delivery at the found offset. After a failure, the next request retries.
func (p *actor) onSeekResult(s *seekResult) {
	if s.requestID != p.requestID || p.phase != phaseSeeking {
		return
	}
	if s.err != nil {
		err := protocol.Errorf(kerr.CoordinatorNotAvailable, "failed to look up the share group start offset: %v",
			s.err)
		p.unloadState(err)
		p.loadErr = err
		return
	}
	p.initDelivery(s.offset)
}

// defaultStartOffset returns the start offset for the earliest or latest reset policy.
func (p *actor) defaultStartOffset() int64 {
	v := p.target.Replica.View()
	if p.group.Earliest {
		return v.LogStart
	}
	return v.HighWatermark
}

// needsSeek reports whether the start offset must be looked up by timestamp.
func (p *actor) needsSeek() bool { return p.state.Start == sharestate.Unset && p.group.Lookback > 0 }
