package status

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/actors/sharepartition"
)

const (
	// sampleStepTimeout bounds each of the three consecutive steps of a lag sample: listing the
	// groups, reading share offsets and querying the partition leaders.
	sampleStepTimeout = history.Interval / 4
	// minSamplePause is the minimum time between samples, regardless of the scrape rate.
	minSamplePause = time.Second
	// maxSampleAge limits the use of a sample whose age is not exported.
	maxSampleAge = time.Minute
)

// samples holds the measurements that require actors, peers or the disk. RunSampler publishes them,
// and Observe reads them.
//
// A scrape cannot collect them itself. It would have to give up on slow coordinators and peers, so
// a busy node would omit consumer lag, and each gap restarts the timer of an alert. Instead, a
// partition retains its last lag until it is measured again, and the age of the sample is exported
// with it.
type samples struct {
	requested    chan struct{} // capacity 1; requests a sample before the next interval
	observed     atomic.Bool   // set by the first observation
	groups       latest[groupsByCoordinator]
	transactions latest[txnmgr.OpenStats]
	shareGroups  latest[[]sharepartition.GroupStats]
}

// latest holds the most recent value of a measurement. It is safe for concurrent use.
type latest[T any] struct{ sample atomic.Pointer[timedValue[T]] }

type timedValue[T any] struct {
	value T
	at    time.Time
}

func (l *latest[T]) store(value T, at time.Time) { l.sample.Store(&timedValue[T]{value, at}) }

// load returns the read-only value, and whether it exists and is at most maxSampleAge old.
func (l *latest[T]) load(now time.Time) (value T, recent bool) {
	s := l.sample.Load()
	if s == nil {
		return value, false
	}
	return s.value, now.Sub(s.at) <= maxSampleAge
}

// RunSampler takes a sample at every multiple of history.Interval, from the time the node is ready
// until it stops. It runs without any observer too, because it logs deleted offsets.
// The metrics and the console's history share each sample.
func (o *Observer) RunSampler() {
	if o.nodeCtx.Wait(actors.Forever, o.Ready, o.nodeCtx.Stopping) != 0 {
		return
	}

	var fetches fetchCounts
	for due := o.nodeCtx.Now(); !o.nodeCtx.Stopped(); {
		reading := o.historyReading()
		reading.Lags = o.takeSample(o.nodeCtx.Context)
		fetches = o.logFetchesOfDeleted(fetches)

		if now := reading.At; !now.Before(due) {
			// Round discards the monotonic clock, which due needs if the wall clock is stepped.
			nextMultiple := now.Round(history.Interval).Add(history.Interval)
			due = now.Add(nextMultiple.Sub(now))
			if o.HistoryStore != nil {
				o.HistoryStore.Record(reading)
			}
		}

		o.nodeCtx.Sleep(minSamplePause)
		o.nodeCtx.Wait(max(due.Sub(o.nodeCtx.Now()), 0), o.samples.requested, o.nodeCtx.Stopping)
	}
}

// takeSample publishes new samples and returns the result of sampleLag. Until the first
// observation, it measures only the lag.
func (o *Observer) takeSample(ctx context.Context) (lags []history.GroupLag) {
	if !o.samples.observed.Load() {
		return o.sampleLag(ctx)
	}

	step, cancel := o.nodeCtx.Timeout(ctx, sampleStepTimeout)
	defer cancel()
	actors.RunConcurrently(o.nodeCtx,
		func() { lags = o.sampleLag(ctx) },
		func() {
			if open := o.Transactions.Read(step); open.Complete {
				o.samples.transactions.store(open, o.nodeCtx.Now())
			}
		},
		func() {
			if shares := o.Shares.Stats(step); step.Err() == nil {
				o.samples.shareGroups.store(shares.Groups, o.nodeCtx.Now())
			}
		})
	return lags
}

// addSamples copies the latest samples to obs. It requests an early sample for the first
// observation and for a new group coordinator.
func (o *Observer) addSamples(obs *Observation) {
	now := o.nodeCtx.Now()
	obs.Groups, obs.GroupsComplete = o.sampledGroups(now)
	if open, recent := o.samples.transactions.load(now); recent {
		obs.OpenTransactions = open
	}
	if groups, recent := o.samples.shareGroups.load(now); recent {
		obs.Shares.Groups = groups
	}

	wasObserved := o.samples.observed.Swap(true)
	if !wasObserved || !obs.GroupsComplete {
		select {
		case o.samples.requested <- struct{}{}:
		default: // A request is already pending.
		}
	}
}
