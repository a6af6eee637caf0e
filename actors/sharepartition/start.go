package sharepartition

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
)

// seekResult is the result of a start offset lookup by timestamp.
type seekResult struct {
	requestID int
	offset    int64
	err       error
}

// seekStartOffset finds the first record within lookback of now. The search can be slow, so it runs
// in the background and sends a seekResult.
func (a *actor) seekStartOffset(lookback time.Duration) {
	a.requestID++
	a.phase = phaseSeeking

	requestID := a.requestID
	send := a.send
	v := a.target.Replica.View()
	since := a.host.options.Runtime.Now().Add(-lookback).UnixMilli()
	a.host.options.Runtime.Go(func() {
		at, found, err := v.OffsetForTime(since, nil)
		if !found {
			at.Offset = v.HighWatermark
		}
		send(&seekResult{requestID: requestID, offset: at.Offset, err: err})
	})
}

// onSeekResult initializes delivery at the found offset. After a failure, the next request retries.
func (a *actor) onSeekResult(s *seekResult) {
	if s.requestID != a.requestID || a.phase != phaseSeeking {
		return
	}

	if s.err != nil {
		err := protocol.Errorf(kerr.CoordinatorNotAvailable, "failed to look up the share group start offset: %v",
			s.err)
		a.unloadState(err)
		a.loadErr = err
		return
	}
	a.initDelivery(s.offset)
}

// defaultStartOffset returns the start offset for the earliest or latest reset policy.
func (a *actor) defaultStartOffset() int64 {
	v := a.target.Replica.View()
	if a.group.Earliest {
		return v.LogStart
	}
	return v.HighWatermark
}

// needsSeek reports whether the start offset must be looked up by timestamp.
func (a *actor) needsSeek() bool { return a.state.Start == sharestate.Unset && a.group.Lookback > 0 }
