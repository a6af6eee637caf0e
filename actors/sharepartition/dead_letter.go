package sharepartition

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// deadLetterResult reports that an attempt to write ranges has finished.
type deadLetterResult struct {
	deadletter.Result
	delivery *sharedelivery.Partition
	ranges   []sharedelivery.DeadLetter
}

// writeDeadLetters starts writing the pending dead-letter records. At most one write is in flight.
//
// No write is atomic across the dead-letter topic and the share state, so a record passes through
// three steps. Its Archiving state is persisted, which prevents redelivery. The dead-letter record
// is written. Finally, its Archived state is persisted. A new leader that loads Archiving repeats
// the second step, so a failover can duplicate a dead-letter record but does not omit it.
func (a *actor) writeDeadLetters() {
	if a.deadLettersInFlight || !a.isActive() || a.replicaRemoved || a.deadLetterRetry.isWaiting() {
		return
	}

	pending := a.delivery.BeginDeadLetters()
	if prior := a.priorDeadLetters; prior != nil && len(pending) > 0 {
		a.delivery.CompleteDeadLetters(prior.completedPrefix(pending))
		pending = a.delivery.BeginDeadLetters()
	}
	a.priorDeadLetters = nil
	if len(pending) == 0 {
		return
	}

	a.deadLettersInFlight = true
	ref := a.target.Replica
	epoch := a.epoch
	a.host.submitDeadLetters(a, a.delivery, deadletter.Request{
		Key:      a.target.Key,
		LogStart: ref.View().LogStart,
		Ranges:   pending,
		Read:     func(offset int64) (batch.Batch, error) { return batchAt(ref, offset) },
		IsLeader: func() bool {
			v := ref.View()
			return v.Role == replica.Leader && v.Epoch == epoch
		},
	})
}

// submitDeadLetters starts a dead-letter write and sends the result to requester. If a previous
// actor's write for the partition is in flight, requester receives that result instead. Otherwise
// each rejoining member would add a duplicate while the dead-letter topic is unavailable.
func (h *Host) submitDeadLetters(requester *actor, delivery *sharedelivery.Partition, request deadletter.Request) {
	h.mu.Lock()
	waiting, busy := h.deadLetterWaiters[request.Key]
	h.deadLetterWaiters[request.Key] = append(waiting, requester)
	h.mu.Unlock()
	if busy {
		return
	}

	h.options.WriteDeadLetters(request, func(result deadletter.Result) {
		h.mu.Lock()
		all := h.deadLetterWaiters[request.Key]
		delete(h.deadLetterWaiters, request.Key)
		h.mu.Unlock()

		for _, p := range all {
			p.send(&deadLetterResult{Result: result, delivery: delivery, ranges: request.Ranges})
		}
	})
}

// onDeadLetterResult applies a write result. If the state was reloaded meanwhile and still lists
// the records as pending, the result is saved for the next writeDeadLetters call.
func (a *actor) onDeadLetterResult(now int64, m *deadLetterResult) {
	a.deadLettersInFlight = false
	if m.delivery == a.delivery {
		a.delivery.CompleteDeadLetters(m.Upto)
		a.traces.onDeadLetterResult(m)
		if m.Err != nil {
			a.deadLetterRetry.schedule(now, m.Err)
		} else {
			a.deadLetterRetry.reset()
		}
		return
	}

	a.priorDeadLetters = m
	if a.isLoaded() {
		a.delivery.CompleteDeadLetters(0) // this state's ranges were not written; requeue them
	}
}

// completedPrefix returns the offset below which r covers all of pending.
func (r *deadLetterResult) completedPrefix(pending []sharedelivery.DeadLetter) int64 {
	for _, l := range pending {
		for offset := l.First; offset <= l.Last; {
			i := slices.IndexFunc(r.ranges, func(w sharedelivery.DeadLetter) bool {
				return w.First <= offset && offset <= w.Last
			})
			if i < 0 || offset >= r.Upto {
				return offset
			}
			offset = min(r.ranges[i].Last+1, r.Upto)
		}
	}
	return pending[len(pending)-1].Last + 1
}

// batchAt returns the first batch that ends at or after offset, or nil. It waits a bounded time for
// a batch in the object store, so it must not run on the actor.
func batchAt(ref *replica.Ref, offset int64) (batch.Batch, error) {
	v := ref.View()
	chunks, err := v.ReadBlocking(offset, logreader.Limits{MaxBytes: 1, MinOne: true, Upto: v.HighWatermark})
	if err != nil || len(chunks) == 0 {
		return nil, err
	}
	b, _, _ := batch.Next(chunks[0])
	return b, nil
}
